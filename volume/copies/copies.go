// Package copies carries out on each peer what package lifecycle decides about its volumes: it makes replicated ones,
// copies them to other peers, hands them over after their pods, and keeps what was deleted or left behind.
//
// One loop builds a view and plans. Each action runs by itself, and has its volumes to itself meanwhile. A pod gets its
// files by [Copier.Open]; other peers come by [Copier.Handler]. Volumes whose primary is dead are the leader's work
// (package controller).
//
// The [Copier] is that loop. Its parts each have one job: the registry has the records, the shelf the store and the
// ledger; the sender and the receiver replicate, the capturer freezes pods for snapshots, and the scrubber mends.
// Synchronous volumes have journals on their primary, and are mirrored on others.
package copies

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/journal/relay"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/session"
)

// Config is what a [Copier] needs; the fields from Limit on are optional.
type Config struct {
	Peer string // this one
	// Store opens the disk behind the volumes. It is called when the first one is needed, and again after an error.
	Store func() (volume.Snapshotter, error)
	// Room is how many bytes more of volumes this machine's disk has room for. It does not need the store.
	Room func() (int64, error)
	// Used tells whether there has ever been a store here.
	Used    func() bool
	Client  kubernetes.Interface // changes PersistentVolumes
	Volumes coreinformers.PersistentVolumeInformer
	// Snapshots has those that users keep. It is used where there are some.
	Snapshots snapshots.Interface
	// Current waits until the API of this process is as new as the cluster's, which takes a majority.
	Current func(context.Context) error
	// Do sends a request for /rookery/v1/volumes/… to another peer.
	Do func(peer string, req *http.Request) (*http.Response, error)
	// User names a pod of this peer that uses a claim, running or about to; "": there is none. It must not block.
	// It is asked only if Users is nil.
	User   func(namespace, claim string) string
	Events record.EventRecorder
	// Dir is where is kept what outlives the daemon.
	Dir string
	Log *slog.Logger

	// Limit is how many bytes a second go to other peers at most, but for a pod that waits; 0: no limit.
	Limit int64
	// Users are the pods of this peer that have claims and have not ended; known is false while there may be others. It
	// must not block. [Copier.Changed] is to be called when the answer changes.
	Users func() (all []User, known bool)
	// Unleased is [lifecycle.View.Unleased]. It must not block, and Changed is to be called when the answer changes. nil: false.
	Unleased func() bool
	// Peers are the members of the cluster, and Changed is to be called when they change. nil: all that volumes name live.
	Peers func() map[string]lifecycle.Peer
	// Claims say how their volumes are to be treated. nil: as by default.
	Claims coreinformers.PersistentVolumeClaimInformer
	// Local has the volumes of the kind local, whose data is kept too when they are deleted. LocalRoom is as Room for them.
	Local     volume.Store
	LocalRoom func() (int64, error)
	// JournalRoom returns the free bytes for the journals in a directory of the default pool. nil: there is no limit.
	JournalRoom func(dir string) (int64, error)
	// Ledger is the file that says what the data of each volume is; "": one in Dir.
	Ledger string
	// Freeze freezes the pods that use a volume, for a [Copier.Capture] with other peers. nil: there is none.
	Freeze func(ctx context.Context, name string) (thaw func() error, any bool, err error)
	// Pools are the disks behind Store and Local; nil: there is one. [Copier.PoolsChanged] is to be called when they change.
	Pools Pools
	// Bound are the volumes that are bind-mounted on this machine, also by an earlier process. They stay here as for a
	// [Copier.Mount], and one may be added only during that. It must not block. nil: there are none.
	Bound func() []string
	// Exposed returns [lifecycle.View.Exposed] and [lifecycle.View.Occupied]. It must not block, and may be nil.
	Exposed func() (all, occupied []string)
	// Vacate is this peer's answer to [Copier.Vacate]; nil: it waits for nothing.
	Vacate func(claims []string) (waits string)
	// Gate serves synchronous volumes; nil: they cannot be opened.
	Gate relay.Gate
	// PathsChanged is called when [Copier.Outdated] may have another answer. It must not block, nor call the copier.
	PathsChanged func()
}

// User is a pod that uses claims.
type User struct {
	Namespace, Name string
	Claims          []string // NAMESPACE/NAME for a borrowed one
	Running         bool     // it has been given their files; else it waits for them
	Direct          bool     // see [lifecycle.Pod]
}

// Copier looks after the volumes of this peer. Its methods may be called concurrently.
type Copier struct {
	cfg     Config
	loop    *follow.Loop
	began   time.Time
	turns   turns
	running sync.WaitGroup // actions

	shelf    *shelf
	remote   remote
	registry *registry
	sender   *sender
	receiver *receiver
	capturer *capturer
	scrubs   *scrubber
	journals *journals
	mirrored *mirrored
	sessions session.Unread[clone]

	mu    sync.Mutex
	news  chan struct{} // is closed and replaced after each plan and action
	state state
	work  work
}

// atOnce is how many snapshots and short transfers are at work at a time.
const atOnce = 3

// New returns a copier that does nothing until [Copier.Run]. It asks for the informers, which the caller starts.
func New(cfg Config) *Copier {
	cfg.Ledger = cmp.Or(cfg.Ledger, filepath.Join(cfg.Dir, "ledger.json"))
	c := &Copier{
		cfg: cfg, began: time.Now().Add(-time.Nanosecond), remote: cfg.Do, turns: make(turns, atOnce),
		news: make(chan struct{}), state: newState(), work: newWork(),
	}
	c.shelf = &shelf{cfg: &c.cfg}
	j := job{planner: c, cfg: &c.cfg, shelf: c.shelf, remote: c.remote}
	c.registry = &registry{job: j, ending: map[string]*stored{}}
	c.receiver = &receiver{job: j, receipts: map[string]*receipt{}, noRoom: map[string]time.Duration{}}
	c.capturer = &capturer{job: j, pins: map[pin]time.Duration{}}
	c.journals, c.mirrored = newJournals(j), newMirrored(j)
	c.scrubs = &scrubber{
		job: j, registry: c.registry, receiver: c.receiver, volumes: c.scrubbable,
		requests: make(chan scrubRequest, 1), found: map[string]finding{},
	}
	c.sender = &sender{
		job: j, line: &line{limit: cfg.Limit}, turns: c.turns, vouch: c.scrubs.vouch,
		history: history{j}, sizes: sizes{byID: map[string]measured{}},
		transfers: map[task]*transfer{}, sent: map[route]sent{}, streams: map[chan struct{}]string{},
	}
	logged := ""
	c.loop = follow.NewLoop(follow.Config{
		Apply:  func(ctx context.Context, _ bool) error { return c.apply(ctx) },
		Settle: 2 * time.Millisecond, RetryMin: time.Second, RetryMax: lifecycle.Every,
		Failed: func(err error, pause time.Duration) {
			if err.Error() != logged {
				logged = err.Error()
				cfg.Log.Error("this peer's volumes are not as wanted, trying again", "err", err, "in", pause)
			}
		},
	})
	cfg.Volumes.Informer()
	if cfg.Claims != nil {
		cfg.Claims.Informer()
	}
	return c
}

// Run looks after the volumes until ctx ends.
func (c *Copier) Run(ctx context.Context) error {
	handlers := follow.Handlers{c.cfg.Volumes.Informer(): follow.Each(c.registry.heard)}
	if c.cfg.Claims != nil {
		handlers[c.cfg.Claims.Informer()] = follow.Each(c.registry.heard)
	}
	stop, err := follow.Watch(ctx, c.cfg.Log, handlers)
	defer stop()
	if err != nil {
		return err
	}
	c.running.Go(func() {
		if c.registry.synchronize(ctx) {
			c.greet(ctx)
		}
	})
	c.running.Go(func() { c.scrubs.run(ctx) })
	c.running.Go(func() { c.shelf.flush(ctx) })
	c.running.Go(func() { c.journals.Run(ctx) })
	c.running.Go(func() { c.mirrored.run(ctx) })
	c.capturer.freezes.begin()
	c.Changed()
	c.loop.Run(ctx)
	if err := c.capturer.freezes.end(); err != nil {
		c.cfg.Log.Error("pods may stay frozen until the daemon starts again", "err", err)
	}
	c.running.Wait()
	if err := c.age(true); err != nil {
		c.cfg.Log.Warn("kept data is kept for longer than it has to be", "err", err)
	}
	return nil
}

// Changed says that pods or peers have changed. It does not block.
func (c *Copier) Changed() { c.loop.Changed(0) }

// apply plans, and begins what is planned.
func (c *Copier) apply(ctx context.Context) error {
	records, err := c.registry.read()
	if err != nil {
		return err
	}
	err = errors.Join(c.mirrored.attach(), c.age(false), c.scan(records))
	c.plan(ctx, records, c.surroundings(records))
	c.mirrored.trim()
	return err
}

func (c *Copier) plan(ctx context.Context, records records, around surroundings) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.take(records, around)
	v := c.view()
	c.journals.steer(v)
	c.dispatch(ctx, v, lifecycle.Plan(v))
	c.weighBases(ctx, v)
	if in := lifecycle.Wake(v); v.PodsUnknown && len(v.Local) > 0 {
		c.loop.Within(time.Second)
	} else if in > 0 {
		c.loop.Within(in)
	}
	c.announce()
}

// now is the time of package lifecycle.
func (c *Copier) now() time.Duration { return time.Since(c.began) }

// announce wakes whoever awaits something. Called with mu.
func (c *Copier) announce() {
	close(c.news)
	c.news = make(chan struct{})
}

// await calls try, with mu, until that is done or ctx ends. It returns try's last error.
func (c *Copier) await(ctx context.Context, try func() (done bool, err error)) error {
	for {
		c.mu.Lock()
		done, err := try()
		news := c.news
		c.mu.Unlock()
		if done {
			return err
		}
		select {
		case <-news:
		case <-ctx.Done():
			return cmp.Or(err, ctx.Err())
		}
	}
}
