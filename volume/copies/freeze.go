package copies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// frozenAtMost is how long pods are frozen for a capture, whatever becomes of the peer that has asked for it. It is
	// less than probes allow, with their defaults.
	frozenAtMost = 5 * time.Second
	// pinnedFor is how long captured snapshots are not pruned. That is longer than the leader waits for them.
	pinnedFor = 3 * time.Minute
)

var errThawed = fmt.Errorf("its snapshots took longer than %s, the limit for freezing pods", frozenAtMost)

// pin is a captured snapshot.
type pin struct{ volume, snapshot string }

// capturer does this peer's steps of a [Copier.Capture].
type capturer struct {
	job
	freezes freezes

	mu   sync.Mutex
	pins map[pin]time.Duration // until when
}

// freezes are the pods that are frozen for captures.
type freezes struct {
	mu    sync.Mutex
	thaws map[string]func() error // by ID; nil while the copier does not run, since nobody would thaw at its end
}

// step does a step of a [Copier.Capture].
func (c *capturer) step(ctx context.Context, step captureStep) (ids map[string]string, err error) {
	if len(step.Volumes) == 0 {
		return nil, errors.New("no volume is named")
	}
	check := func(v *lifecycle.View) error { return capturable(v, step.Volumes) }
	switch step.Step {
	case stepCheck:
		return nil, c.soon(ctx, check)
	case stepThaw:
		_, err := c.freezes.thaw(step.Freeze)
		return nil, err
	case stepFreeze:
		if err := c.soon(ctx, check); err != nil {
			return nil, err
		}
		return nil, c.freeze(ctx, step.Freeze, step.Volumes)
	case stepPrepare, stepSnapshot:
		ids, err = c.snapshotAll(ctx, step.Volumes, step.Step == stepSnapshot)
		if step.Freeze == "" {
			return ids, err
		}
		frozen, unthawed := c.freezes.thaw(step.Freeze)
		if !frozen {
			unthawed = errThawed
		}
		return ids, errors.Join(err, unthawed)
	}
	return nil, fmt.Errorf("%q is no step of a capture", step.Step)
}

// capturable says why this peer's snapshots of volumes would not have all of them.
func capturable(v *lifecycle.View, volumes []string) error {
	if v.PodsUnknown {
		return errStarting // it could not freeze them
	}
	for _, name := range volumes {
		err, s := lifecycle.Readable(v, name), recordOf(v, name)
		if err == nil && s.Restore.Name != "" {
			err = errors.New("it is being restored")
		}
		if err != nil && s != nil {
			name = s.Shown()
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
	}
	return nil
}

// snapshotAll takes snapshots of volumes at one moment. They do not become heads.
func (c *capturer) snapshotAll(ctx context.Context, volumes []string, pinned bool) (map[string]string, error) {
	d, err := c.disk()
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	return ids, c.holding(ctx, func() error {
		local := make([]lifecycle.Local, len(volumes))
		var err error
		c.inspect(func(v *lifecycle.View) {
			err = capturable(v, volumes)
			for i, name := range volumes {
				local[i] = v.Local[name]
			}
		})
		if err != nil {
			return err
		}
		taken, err := d.Take(ctx, volumes, local)
		c.mu.Lock()
		defer c.mu.Unlock()
		for i, id := range taken {
			if ids[volumes[i]] = id; pinned {
				c.pins[pin{volumes[i], id}] = c.now() + pinnedFor
			}
		}
		return err
	}, volumes...)
}

// pinCaptured keeps captured snapshots from being pruned, for their time.
func (c *capturer) pinCaptured(memory lifecycle.Memories, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.pins, func(_ pin, until time.Duration) bool { return now > until })
	for p := range c.pins {
		mem := memory.Of(p.volume)
		mem.Bases = append(mem.Bases, p.snapshot)
	}
}

// unpin lets a captured snapshot be pruned before its time.
func (c *capturer) unpin(p pin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pins, p)
}

// freeze freezes the pods of volumes until they are thawed by the ID, or for [frozenAtMost].
func (c *capturer) freeze(ctx context.Context, id string, volumes []string) error {
	if c.cfg.Freeze == nil || id == "" {
		return errors.New("pods cannot be frozen here")
	}
	ctx, cancel := context.WithTimeout(ctx, frozenAtMost)
	defer cancel()
	began := time.Now()
	var thaws []func() error
	thaw := func() (err error) {
		for _, one := range slices.Backward(thaws) {
			err = errors.Join(err, one())
		}
		return err
	}
	f := &c.freezes
	f.mu.Lock() // so that the copier does not end in between
	defer f.mu.Unlock()
	if f.thaws == nil || f.thaws[id] != nil {
		return errors.New("it is being stopped, or has frozen the pods already")
	}
	for _, name := range volumes {
		one, _, err := c.cfg.Freeze(ctx, name)
		if err != nil {
			return errors.Join(fmt.Errorf("freeze the pods of volume %s: %w", name, err), thaw())
		}
		thaws = append(thaws, one)
	}
	f.thaws[id] = thaw
	time.AfterFunc(frozenAtMost-time.Since(began), func() {
		if frozen, err := f.thaw(id); frozen {
			c.cfg.Log.Warn("pods are thawed before their snapshots are taken", "volumes", volumes, "err", err)
		}
	})
	return nil
}

// thaw ends a freeze, and tells whether it had lasted until now. An error may mean that a pod has started meanwhile.
func (f *freezes) thaw(id string) (frozen bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	thaw := f.thaws[id]
	if thaw == nil {
		return false, nil
	}
	delete(f.thaws, id)
	return true, thaw()
}

// end thaws all pods, and lets none be frozen again.
func (f *freezes) end() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, thaw := range f.thaws {
		err = errors.Join(err, thaw())
	}
	f.thaws = nil
	return err
}

// begin lets pods be frozen.
func (f *freezes) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.thaws = map[string]func() error{}
}
