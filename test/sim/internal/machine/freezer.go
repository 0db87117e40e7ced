package machine

import (
	"context"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/node/fence"
)

// freezer keeps the order of a daemon, and runs the real guard over it, which outlives that daemon.
type freezer struct {
	*clock
	engine *engine
	log    *slog.Logger
	ctx    context.Context // of the boot
	halt   context.CancelFunc
	gate   gate // of the guard

	mu       sync.Mutex
	order    *fence.Order // nil: none
	isolated time.Duration
	endGuard context.CancelFunc // nil: none runs
}

func newFreezer(c *clock, e *engine, log *slog.Logger) *freezer {
	f := &freezer{clock: c, engine: e, log: log.With("component", "guard")}
	f.ctx, f.halt = context.WithCancel(context.Background())
	return f
}

func (f *freezer) Order() (fence.Order, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.order == nil {
		return fence.Order{}, fs.ErrNotExist
	}
	return clone(*f.order), nil
}

func clone(o fence.Order) fence.Order {
	o.Groups, o.Pausable, o.Folders = slices.Clone(o.Groups), maps.Clone(o.Pausable), slices.Clone(o.Folders)
	return o
}

func (f *freezer) Tell(o fence.Order) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.order = new(clone(o)); f.endGuard == nil {
		var ctx context.Context
		ctx, f.endGuard = context.WithCancel(f.ctx)
		go f.guard(ctx)
	}
	return nil
}

func (f *freezer) Dismiss() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.order = nil
	return nil
}

func (f *freezer) Isolate(until time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isolated = until
	return nil
}

func (f *freezer) FolderPause() (p fence.FolderPause, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.order != nil {
		p.Folders = f.order.PausedFolders(f.isolated, f.Uptime())
	}
	return p, nil
}

func (f *freezer) Kill(dir string) (left int, err error) {
	if err := group(dir).set("pids.max", "0"); err != nil {
		return 0, err
	}
	return f.engine.kill(group(dir)), group(dir).set("cgroup.freeze", "0")
}

func (f *freezer) Pause(dir string) error {
	if group(dir).frozen() {
		return nil
	}
	return group(dir).set("cgroup.freeze", "1")
}

func (f *freezer) Resume(dir string, until time.Duration) error {
	if f.Uptime() >= until || !group(dir).frozen() {
		return nil
	}
	return group(dir).set("cgroup.freeze", "0")
}

// freezerOf implements peer.Freezer.
type freezerOf struct {
	*freezer
	process *Process
}

func (f freezerOf) Uptime() time.Duration {
	f.process.gate.pass()
	return f.freezer.Uptime()
}

func (f freezerOf) Tell(o fence.Order) error {
	return f.process.do(func() error { return f.freezer.Tell(o) })
}
func (f freezerOf) Dismiss() error { return f.process.do(f.freezer.Dismiss) }
func (f freezerOf) Pause(dir string) error {
	return f.process.do(func() error { return f.freezer.Pause(dir) })
}

func (f freezerOf) Isolate(until time.Duration) error {
	return f.process.do(func() error { return f.freezer.Isolate(until) })
}

func (f freezerOf) Kill(dir string) (int, error) {
	return call(f.process, func() (int, error) { return f.freezer.Kill(dir) })
}

func (f freezerOf) Resume(dir string, until time.Duration) error {
	return f.process.do(func() error { return f.freezer.Resume(dir, until) })
}
