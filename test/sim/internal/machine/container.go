package machine

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/spec"
	inmemory "github.com/rundigitalplatform/rookery/runtime/memory"
)

// Exit codes.
const killed, cannotStart = 137, 126

// thawLook is how often a frozen container looks whether it still is.
const thawLook = 100 * time.Millisecond

// Program is what the containers of an image do. It returns their exit code.
type Program func(*Container) int

// Container is a running one, as its [Program] sees it.
type Container struct {
	Machine, Pod string // their names
	Env          map[string]string

	ctx     context.Context // ends when it is killed
	crash   func()
	process inmemory.Process
	*member
	disk     *Disk
	journals *journalSocket
	mounts   []*Directory
}

func (e *engine) run(ctx context.Context, p inmemory.Process) int {
	entry, _ := e.groups.Load(p.Spec.Name)
	c := &Container{
		Machine: e.machine.cfg.Name, Pod: p.Spec.Labels[spec.LabelPodName], Env: map[string]string{},
		crash: func() { _ = e.Kill(entry.(*member).id, 1, false) }, // it may have ended
		ctx:   ctx, process: p, member: entry.(*member), disk: e.machine.Disk, journals: e.machine.kernel.Load().journals,
	}
	c.paused.Store(false)
	for _, v := range p.Spec.Env {
		c.Env[v.Name] = v.Value
	}
	defer func() {
		for _, d := range c.mounts {
			d.close()
		}
	}()
	if c.group.has("pids.max", "0") {
		return cannotStart
	} else if !c.Sleep(0) { // it may begin in a frozen group
		return 0
	}
	e.running.Store(c, nil)
	defer e.running.Delete(c)
	return e.machine.cfg.Programs[p.Spec.Image](c)
}

// Containers are those that run, frozen ones too.
func (m *Machine) Containers() (all []*Container) {
	for key := range m.engine.running.Range {
		if c := key.(*Container); !c.Ended() {
			all = append(all, c)
		}
	}
	return all
}

// Frozen tells whether the control group of the container's pod is, or the container is paused.
func (c *Container) Frozen() bool { return c.group.frozen() || c.paused.Load() }

// Ended tells whether the container was killed.
func (c *Container) Ended() bool { return c.ctx.Err() != nil }

// Crash ends the container with a failure.
func (c *Container) Crash() { c.crash() }

// Sleep lets time pass, and more of it while the container is frozen. It returns false when the container has to end.
// A program sleeps between any two steps, because nothing else can stop it.
func (c *Container) Sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.process.Stop:
	case <-c.ctx.Done():
	}
	for (c.Frozen() || c.disk.snapshots.Load() > 0) && backoff.Sleep(c.ctx, thawLook) {
	}
	select {
	case <-c.process.Stop:
		return false
	default:
		return c.ctx.Err() == nil
	}
}

// Mount opens the directory that is mounted at a path. It stays the same when its source is renamed or replaced.
func (c *Container) Mount(target string) (*Directory, error) {
	for _, m := range c.process.Spec.Mounts {
		if m.Target == target {
			d, err := c.journals.open(m.Source, c.ctx.Done())
			if err == nil {
				c.mounts = append(c.mounts, d)
			}
			return d, err
		}
	}
	return nil, fmt.Errorf("nothing is mounted at %s: %w", target, os.ErrNotExist)
}
