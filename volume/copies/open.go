package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// again is how long a primary is left alone that cannot hand a volume over yet.
const again = time.Second

// handingOver is from when a primary that has not answered is taken to be sending the volume. A refusal comes at once,
// and a dead peer's volume fails over sooner.
const handingOver = time.Minute

// Open returns where the volume's files are, for a pod of this peer that [Config.Users] names already. If the
// home is elsewhere it has the volume moved here, and waits for that until ctx ends.
func (c *Copier) Open(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	name := volume.Name(pv)
	c.mu.Lock()
	defer c.opening(name)()
	c.mu.Unlock()
	// A peer that was cut off has its lease again only after the API knows what was decided meanwhile.
	if err := c.registry.catchUp(ctx); err != nil {
		return "", err
	}
	if err := c.replan(ctx); err != nil {
		return "", err
	}
	for {
		elsewhere, journal := new(lifecycle.Elsewhere), ""
		err := c.await(ctx, func() (bool, error) { return c.admit(name, &journal) })
		if err == nil {
			return c.path(name, journal)
		}
		if !errors.As(err, &elsewhere) {
			return "", fmt.Errorf("volume %s: %w", pv.Name, err)
		}
		asked := time.Now()
		if err := c.request(ctx, pv, elsewhere.Primary); ctx.Err() != nil {
			if time.Since(asked) > handingOver {
				err = volume.UnderWay("it is being moved here")
			}
			return "", fmt.Errorf("volume %s is on %s: %w", pv.Name, elsewhere.Primary, cmp.Or(err, ctx.Err()))
		}
	}
}

// opening counts a caller who waits for the files of a volume, until done is called. Only opening is called with mu.
func (c *Copier) opening(name string) (done func()) {
	c.state.opening[name]++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.state.opening[name]--; c.state.opening[name] == 0 {
			delete(c.state.opening, name)
		}
		c.Changed()
	}
}

// path is where the files of a volume are used: in its journal, unless that is "".
func (c *Copier) path(name, journal string) (string, error) {
	if journal != "" {
		return journal, nil
	}
	return c.shelf.opened().Path(name)
}

// StoreDir returns the directory of a volume in its pool. It is only for measuring: writes there would bypass the journal.
func (c *Copier) StoreDir(name string) (string, error) { return c.path(name, "") }

// replan waits for a plan whose records were read after the call.
func (c *Copier) replan(ctx context.Context) error {
	since := c.now()
	c.Changed()
	return c.await(ctx, func() (bool, error) { return c.state.records.read >= since, nil })
}

// admit gives a pod a volume's files. It is not done while that is only a matter of time. It sets journal to the path
// of the volume's, if that has one. Called with mu.
func (c *Copier) admit(name string, journal *string) (done bool, err error) {
	v := c.view()
	err = lifecycle.Openable(v, name)
	s := c.state.records.byName[name]
	switch here := s != nil && s.Primary() == v.Self; {
	case errors.As(err, new(*lifecycle.Elsewhere)):
		return true, err
	case here && c.state.broken != nil:
		return true, c.state.broken
	case here && c.shelf.away(name) != nil:
		return true, c.shelf.away(name)
	case err != nil && c.failing(name) != nil:
		return true, fmt.Errorf("%w: %w", err, c.failing(name))
	case err != nil:
		return lifecycle.Lost(v, name) && len(s.InSync) == 0 && s.Epoch().Source == "", err
	case c.work.held[slot{name, "disk"}]:
		return false, volume.UnderWay("it is being copied")
	}
	c.state.memory.Opened(name, v.Now)
	*journal = v.Journals[name].Path
	return true, nil
}

// request asks a primary for a volume, until the volume has another one or a moment after that has refused.
func (c *Copier) request(ctx context.Context, pv *v1.PersistentVolume, primary string) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		defer cancel()
		err = c.remote.ask(ctx, primary, http.MethodPost, pv.Name+"/move/"+url.PathEscape(c.cfg.Peer), nil, new(struct{}))
		backoff.Sleep(ctx, again)
	}()
	_ = c.await(ctx, func() (bool, error) { // it fails only when it is time to ask again
		s := c.state.records.byName[volume.Name(pv)]
		return s == nil || s.Primary() != primary, nil
	})
	cancel()
	<-asked
	return err
}

// move notes that a peer's pod waits for a volume of this peer, and returns when it has been handed over.
func (c *Copier) move(ctx context.Context, volumeName, to string) error {
	pv, err := c.cfg.Volumes.Lister().Get(volumeName)
	if err != nil {
		return err
	}
	name := volume.Name(pv)
	for {
		wait, cancel := context.WithTimeout(ctx, again)
		over := false
		c.Changed()
		err := c.await(wait, func() (bool, error) {
			var err error
			over, err = c.moved(name, to)
			return over, err
		})
		cancel()
		if over || ctx.Err() != nil {
			return err
		}
	}
}

// moved tells whether a peer that waits for a volume has its answer. Called with mu.
func (c *Copier) moved(name, to string) (bool, error) {
	s, v := c.state.records.byName[name], c.view()
	switch {
	case s == nil || !c.state.planned:
		return true, errors.New("this peer has not heard of the volume yet")
	case s.Primary() == to:
		return true, nil
	case s.Primary() != v.Self:
		return true, fmt.Errorf("it is on %s", s.Primary())
	}
	mem := c.state.memory.Of(name)
	mem.Asker, mem.Asked = to, v.Now
	if pod := lifecycle.UserOf(v, name); pod != "" {
		return true, fmt.Errorf("pod %s uses it", pod)
	}
	for t, f := range c.work.failures {
		if t.peer == to && f.count >= persistent && slices.Contains(f.volumes, name) {
			return true, f.err
		}
	}
	err := cmp.Or(c.state.broken, c.shelf.away(name), c.failing(name))
	return err != nil, err
}
