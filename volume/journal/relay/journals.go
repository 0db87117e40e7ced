// Package relay is the daemon's part of a synchronous volume on its primary. It has the gate serve volumes, passes
// their journal to the peers, and lets syncs return when those have it that package lifecycle requires.
package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Gate is the way to a machine's journal process. [gate.Process] has the contract.
type Gate interface {
	Dial(start bool) (net.Conn, error)
	Available() bool
}

// Config is what [Journals] need.
type Config struct {
	Gate Gate
	// Connect begins a session with a peer, whose end is [journal.Store.Receive].
	Connect func(ctx context.Context, peer string, volumes []string) (io.ReadWriteCloser, error)
	// Changed is called when [Journals.State] may have. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Journals are those of the volumes that this peer serves. Its methods may be called concurrently, and block only if
// they take a context.
type Journals struct {
	cfg      Config
	requests chan request
	dialing  sync.Mutex
	running  sync.WaitGroup

	mu     sync.Mutex
	ctx    context.Context   // of Run; nil before and after
	mounts map[string]string // by volume; nil: the gate has not been asked yet
	feeds  map[string]*feed  // by their volumes
}

type request struct {
	gate.Request
	done chan error
}

func newRequest(r gate.Request) request { return request{r, make(chan error, 1)} }

// New returns journals that do nothing until [Journals.Run].
func New(cfg Config) *Journals {
	return &Journals{cfg: cfg, requests: make(chan request), feeds: map[string]*feed{}}
}

// Run follows the gate until ctx ends. The volumes stay served.
func (j *Journals) Run(ctx context.Context) {
	j.mu.Lock()
	j.ctx = ctx
	j.mu.Unlock()
	for first, pause := newRequest(gate.Request{}), time.Duration(0); ctx.Err() == nil; {
		began := time.Now()
		err := j.follow(ctx, first)
		if first = newRequest(gate.Request{}); err != nil && ctx.Err() == nil {
			j.cfg.Log.Warn("the journal process is asked again what it serves", "err", err)
			if pause = backoff.Next(pause, retry, lastRetry); time.Since(began) > lastRetry {
				pause = retry
			}
			backoff.Sleep(ctx, pause)
			continue
		}
		pause = 0
		select {
		case first = <-j.requests:
		case <-ctx.Done():
		}
	}
	j.mu.Lock()
	j.ctx = nil
	j.mu.Unlock()
	j.running.Wait()
}

// retry is the first pause after a connection has failed.
const retry = 100 * time.Millisecond

func (j *Journals) dial(start bool) (net.Conn, error) {
	j.dialing.Lock()
	defer j.dialing.Unlock()
	return j.cfg.Gate.Dial(start)
}

// follow sends requests to the gate. It returns nil when that serves nothing, which lets its process end.
func (j *Journals) follow(ctx context.Context, r request) error {
	conn, err := j.dial(r.Serve != "")
	if errors.Is(err, gate.ErrNotRunning) {
		j.note(map[string]string{})
		err = nil
	}
	if conn == nil {
		r.done <- err
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, func() { conn.Close() })
	replies := make(chan gate.Reply, 1)
	go func() {
		for in := journal.NewReader(conn); ctx.Err() == nil; {
			var reply gate.Reply
			if err := in.Message(&reply); err != nil {
				end(fmt.Errorf("the journal process has hung up: %w", err))
			} else {
				replies <- reply
			}
		}
	}()
	for {
		if err := r.Send(conn); err != nil {
			end(err)
		}
		select {
		case reply := <-replies:
			j.note(reply.Mounts)
			if r.done <- reply.Err(); len(reply.Mounts) == 0 {
				return nil
			}
		case <-ctx.Done():
			r.done <- context.Cause(ctx)
			return context.Cause(ctx)
		}
		select {
		case r = <-j.requests:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (j *Journals) note(mounts map[string]string) {
	j.mu.Lock()
	j.mounts = mounts
	j.mu.Unlock()
	j.cfg.Changed()
}

// answerWithin is how long the gate may take for a request, or to hold the changes.
const answerWithin = 30 * time.Second

var errSilent = errors.New("the journal process does not answer")

func (j *Journals) ask(ctx context.Context, r gate.Request) error {
	ctx, cancel := context.WithTimeoutCause(ctx, answerWithin, errSilent)
	defer cancel()
	asked := newRequest(r)
	select {
	case j.requests <- asked:
	case <-ctx.Done():
	}
	select {
	case err := <-asked.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Available reports whether this machine can serve volumes.
func (j *Journals) Available() bool { return j.cfg.Gate.Available() }

// Serve mounts the files of a volume through a journal. No sync returns there until [Journals.Steer] says how.
func (j *Journals) Serve(ctx context.Context, name, dir string) error {
	return j.ask(ctx, gate.Request{Serve: name, Dir: dir})
}

// Unserve ends that. Whoever still has the mount gets errors.
func (j *Journals) Unserve(ctx context.Context, name string) error {
	return j.ask(ctx, gate.Request{Unserve: name})
}

// Mounts are the paths of the volumes that are served; nil: that is not known yet. The caller must not change them.
func (j *Journals) Mounts() map[string]string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mounts
}

// State is [lifecycle.View.Journals] for some mounts.
func (j *Journals) State(mounts map[string]string) map[string]lifecycle.Journal {
	if len(mounts) == 0 {
		return nil
	}
	all := map[string]lifecycle.Journal{}
	for name, at := range mounts {
		var state lifecycle.Journal
		if f := j.feedOf(name); f != nil {
			state = f.describe()
		}
		state.Path = at
		all[name] = state
	}
	return all
}

func (j *Journals) feedOf(name string) *feed {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.feeds {
		if slices.Contains(f.volumes, name) && f.ctx.Err() == nil {
			return f
		}
	}
	return nil
}

// Failures are why peers do not get a volume's journal, by peer.
func (j *Journals) Failures(name string) map[string]error {
	if f := j.feedOf(name); f != nil {
		return f.failures()
	}
	return nil
}

// Steer says what is done with the journals from now on. No sync returns by an earlier word after it.
func (j *Journals) Steer(all []lifecycle.Mirroring) {
	j.mu.Lock()
	defer j.mu.Unlock()
	before := j.feeds
	j.feeds = map[string]*feed{}
	for _, m := range all {
		key := strings.Join(m.Volumes, ",")
		if f := before[key]; f != nil {
			j.feeds[key] = f
			delete(before, key)
		}
	}
	for _, f := range before {
		f.end(nil)
	}
	for _, m := range all {
		key := strings.Join(m.Volumes, ",")
		if j.feeds[key] == nil && j.ctx != nil {
			j.feeds[key] = j.start(m.Volumes)
		}
		if f := j.feeds[key]; f != nil {
			f.steer(m)
		}
	}
}

// start runs a feed, which makes way for another when it has failed. Called with mu.
func (j *Journals) start(volumes []string) *feed {
	f, daemon := newFeed(j.ctx, &j.cfg, volumes), j.ctx
	j.running.Go(func() {
		f.run(j.dial)
		j.cfg.Changed()
		backoff.Sleep(daemon, retry)
		j.mu.Lock()
		maps.DeleteFunc(j.feeds, func(_ string, other *feed) bool { return other == f })
		j.mu.Unlock()
		j.cfg.Changed()
	})
	return f
}

// Settled tells whether the gate has been told all that it needs to go on without the daemon.
func (j *Journals) Settled() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !slices.ContainsFunc(slices.Collect(maps.Values(j.feeds)), func(f *feed) bool { return !f.settled() })
}

// Snapshot calls take, which takes the next heads of volumes and returns them in the same order. Every head of a volume
// that is served has to be taken so: the sessions either get its mark, or end before it.
func (j *Journals) Snapshot(
	ctx context.Context, volumes []string, take func(context.Context) ([]lifecycle.Position, error),
) ([]lifecycle.Position, error) {
	var f *feed
	for _, name := range volumes {
		if other := j.feedOf(name); other != nil && slices.Equal(other.volumes, volumes) {
			f = other
		} else if other != nil {
			other.endSessions(errors.New("its group has changed"))
		}
	}
	if f == nil {
		return take(ctx)
	}
	release, err := f.hold(ctx)
	defer release()
	if err != nil {
		return nil, err
	}
	taken, err := take(shelf.Still(ctx, f.ctx))
	if err != nil {
		f.endSessions(err) // there may be new heads all the same
		return nil, err
	}
	heads := journal.Heads{}
	for i, name := range volumes {
		heads[name] = taken[i]
	}
	return taken, f.mark(heads)
}
