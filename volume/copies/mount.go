package copies

import (
	"context"
	"slices"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Mount is [Copier.Open] for a writer that is no pod, and never has the volume moved. The volume stays here until done
// is called, so the caller has to stop writing and do that soon after [Copier.Mountable] fails.
func (c *Copier) Mount(ctx context.Context, name string) (path string, epoch int, done func(), err error) {
	if err := c.registry.catchUp(ctx); err != nil {
		return "", 0, nil, err
	}
	if err := c.replan(ctx); err != nil {
		return "", 0, nil, err
	}
	counted := 0
	done = func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.state.mounts[name] -= counted; c.state.mounts[name] == 0 {
			delete(c.state.mounts, name)
		}
		c.Changed()
	}
	var journal string
	var opened func()
	err = c.await(ctx, func() (bool, error) {
		v := c.view()
		if err := lifecycle.Mountable(v, name); err != nil {
			return true, err
		}
		if _, served := v.Journals[name]; !served && slices.Contains(lifecycle.Journaled(v), name) {
			if opened == nil { // as a mount it would count as one that has the files from before
				opened = c.opening(name)
				c.Changed()
			}
		} else if counted == 0 {
			counted = 1
			c.state.mounts[name]++
			c.Changed()
		}
		epoch = c.state.records.byName[name].Epoch().Number
		if done, err := c.admit(name, &journal); err != nil || counted > 0 {
			return done, err
		}
		return false, nil // the journal has only just begun
	})
	if opened != nil {
		opened()
	}
	if err == nil {
		path, err = c.path(name, journal)
	}
	if err != nil {
		done()
		return "", 0, nil, err
	}
	return path, epoch, done, nil
}

// Mountable is [lifecycle.Mountable] now.
func (c *Copier) Mountable(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.Mountable(c.view(), name)
}

// Standing is for [Config.Bound]. It tells whether this peer has all of a volume, whether that waits for its mounts to
// end, and whether a pod may have its files. A daemon that only stops waits for no bind mount.
func (c *Copier) Standing(name string) (whole, awaited, pods bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.view()
	v.Stopping = false
	pods = v.PodsUnknown || slices.ContainsFunc(v.Pods, func(pod lifecycle.Pod) bool {
		return pod.Running && !pod.GivesWay() && slices.Contains(pod.Volumes, name)
	})
	awaited = lifecycle.Mountable(v, name) != nil
	return !awaited || lifecycle.Readable(v, name) == nil, awaited, pods
}

// Vacate has a peer take the bind mounts of some claims, each NAMESPACE/NAME, from the programs of its machine. It returns
// what that waits for, in the user's words; "": it is done.
func (c *Copier) Vacate(ctx context.Context, peer string, claims []string) (waits string, err error) {
	if peer != c.cfg.Peer {
		err = c.remote.call(ctx, peer, "vacate", claims, &waits)
	} else if c.cfg.Vacate != nil {
		waits = c.cfg.Vacate(claims)
	}
	return waits, err
}

// Exclusively calls do while no pod is admitted to a volume. Unlike [Copier.Hold], it does not need the disk.
func (c *Copier) Exclusively(ctx context.Context, name string, do func() error) error {
	if err := c.await(ctx, func() (bool, error) { return c.work.take(diskSlots(name)), nil }); err != nil {
		return err
	}
	err := do()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.work.give(diskSlots(name))
	c.Changed()
	return err
}

// News is closed after the next plan or action.
func (c *Copier) News() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.news
}
