package copies

import (
	"context"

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
	err = c.await(ctx, func() (bool, error) {
		if err := lifecycle.Mountable(c.view(), name); err != nil {
			return true, err
		}
		if counted == 0 {
			counted = 1
			c.state.mounts[name]++
			c.Changed()
		}
		epoch = c.state.records.byName[name].Epoch().Number
		return c.admit(name)
	})
	if err == nil {
		path, err = c.shelf.opened().Path(name)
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
