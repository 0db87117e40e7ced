package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/journal/relay"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// journalProtocol is what a request for a session is upgraded to.
const journalProtocol = "rookery-journal/1"

// journals are those of the synchronous volumes whose primary this peer is.
type journals struct {
	*relay.Journals
	job
	journaled atomic.Pointer[[]string] // [lifecycle.Journaled], as of the last plan
	mounts    map[string]string        // as of the last plan; only steer uses it
}

func newJournals(j job) *journals {
	cfg := relay.Config{Gate: j.cfg.Gate, Connect: j.remote.connect, Changed: j.Changed, Log: j.cfg.Log}
	if cfg.Gate == nil {
		cfg.Gate = noGate{}
	}
	all := &journals{Journals: relay.New(cfg), job: j}
	all.journaled.Store(new([]string))
	return all
}

type noGate struct{}

func (noGate) Available() bool { return false }

func (noGate) Dial(start bool) (net.Conn, error) {
	if start {
		return nil, errors.New("this peer has no journal process")
	}
	return nil, gate.ErrNotRunning
}

// describe adds the journals to a view.
func (j *journals) describe(v *lifecycle.View) {
	mounts := j.Mounts()
	v.Journals, v.PodsUnknown = j.State(mounts), v.PodsUnknown || mounts == nil
	for _, name := range slices.Sorted(maps.Keys(mounts)) {
		v.Pods = append(v.Pods, lifecycle.Pod{Name: lifecycle.Journaling, Peer: v.Self, Volumes: []string{name}, Running: true})
	}
}

// steer comes before the actions of each plan. Called with the copier's mu.
func (j *journals) steer(v *lifecycle.View) {
	v.Memory.Confirmed(v.Journals, v.Now)
	j.Steer(lifecycle.Mirrorings(v))
	journaled, mounts := lifecycle.Journaled(v), j.Mounts()
	before := *j.journaled.Swap(&journaled)
	same := slices.Equal(journaled, before) && maps.Equal(mounts, j.mounts) && (mounts == nil) == (j.mounts == nil)
	if j.mounts = mounts; !same && j.cfg.PathsChanged != nil {
		j.cfg.PathsChanged()
	}
}

// Outdated tells whether a path that [Copier.Open] has returned, also in an earlier process, is no longer the way to a
// volume's files: the volume has become synchronous, or its journal has ended. Whoever has it must let it go, since
// nobody gets the files meanwhile. It does not block, and [Config.PathsChanged] is called when the answer may change.
func (c *Copier) Outdated(name, path string) bool {
	mounts := c.journals.Mounts()
	if at, served := mounts[name]; served || mounts == nil {
		return served && path != at
	}
	return gate.IsMount(path) || slices.Contains(*c.journals.journaled.Load(), name)
}

// WantsJournal is [lifecycle.WantsJournal] now.
func (c *Copier) WantsJournal(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.WantsJournal(c.view(), name)
}

// execute carries out a [lifecycle.Serve] or a [lifecycle.Unserve].
func (j *journals) execute(ctx context.Context, a lifecycle.Action) error {
	if a.Kind == lifecycle.Unserve {
		return j.Unserve(ctx, a.Volumes[0])
	}
	for _, name := range a.Volumes {
		dir, err := j.shelf.opened().Path(name)
		if err == nil {
			err = j.Serve(ctx, name, dir)
		}
		if err != nil {
			return fmt.Errorf("a synchronous volume needs FUSE (`synchronous: false` does not): %w", err)
		}
	}
	return nil
}

// vacate ends the journal of a volume that nobody has, before its files are moved. The caller holds the volume.
func (j *journals) vacate(ctx context.Context, name string) error {
	idle := false
	j.inspect(func(v *lifecycle.View) {
		_, served := v.Journals[name]
		idle = served && !v.PodsUnknown && !slices.ContainsFunc(v.Pods, func(pod lifecycle.Pod) bool {
			return pod.Running && pod.Name != lifecycle.Journaling && slices.Contains(pod.Volumes, name)
		})
	})
	if !idle {
		return nil
	}
	return j.Unserve(ctx, name)
}

// connect implements [relay.Config].
func (r remote) connect(ctx context.Context, peer string, volumes []string) (io.ReadWriteCloser, error) {
	path := Prefix + "journal?" + url.Values{"volume": volumes}.Encode()
	conn, err := peerhttp.Named(peer, r).Upgrade(ctx, http.MethodPost, path, journalProtocol)
	return conn, peerhttp.Plain(err)
}
