package copies

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/leaf/peerhttp"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// transfer is the heads of a group on their way to another peer. That of a large volume takes hours.
type transfer struct {
	heads    map[string]lifecycle.Position
	cancel   context.CancelFunc
	urgent   atomic.Bool             // a pod waits for it
	unwanted time.Duration           // since when it is not planned any more; 0: it is
	sending  atomic.Pointer[sending] // nil: no snapshot is on its way
}

// route is that of a volume's snapshots to a peer.
type route struct{ volume, peer string }

// sent are the snapshots on which the next transfer on a route builds.
type sent struct {
	id   string // one that the peer has
	half string // one of which it may have a part
}

// transfer returns what carries out a [lifecycle.Sync]. Called with mu.
func (c *Copier) transfer(ctx context.Context, a lifecycle.Action) func() error {
	if a.Compare {
		return func() error { return c.compare(ctx, a) }
	}
	ctx, cancel := context.WithCancel(ctx)
	t := &transfer{heads: a.Commit.Heads, cancel: cancel}
	t.urgent.Store(a.Urgent)
	c.work.transfers[taskOf(a)] = t
	return func() error {
		defer cancel()
		began := time.Now()
		legacy, err := c.sync(ctx, t, a)
		if took := time.Since(began).Round(time.Second); took >= lifecycle.Every {
			c.cfg.Log.Info("a large copy of a volume has ended", "volumes", a.Volumes, "peer", a.Peer, "took", took, "err", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.work.transfers, taskOf(a))
		if err == nil {
			c.state.memory.Synced(a, legacy, c.now())
		} else if ctx.Err() == nil {
			c.state.memory.Failed(a, c.now())
		}
		return err
	}
}

// compare notes which heads a peer has.
func (c *Copier) compare(ctx context.Context, a lifecycle.Action) error {
	report, err := c.Heads(ctx, a.Peer, a.Volumes)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.state.memory.Failed(a, c.now())
		return err
	}
	c.state.memory.Compared(a, report.Heads)
	return nil
}

// sync sends the snapshots that a peer lacks, and has it make them its heads. legacy: it is of a version without commits,
// which takes its newest snapshots for that.
func (c *Copier) sync(ctx context.Context, t *transfer, a lifecycle.Action) (legacy bool, err error) {
	if !a.Urgent {
		select {
		case c.turns <- struct{}{}:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		next := sync.OnceFunc(func() { <-c.turns })
		defer next()
		defer time.AfterFunc(time.Second, next).Stop() // nobody waits for a large one, or for a peer that is silent
	}
	defer c.line.join()()
	for _, name := range a.Volumes {
		if err := c.send(ctx, t, route{name, a.Peer}, t.heads[name].Snapshot, a.Source.Name); err != nil {
			return false, err
		}
	}
	c.mu.Lock()
	c.state.memory.Offering(a)
	c.mu.Unlock()
	err = c.call(ctx, a.Peer, "commit", a.Commit, new(struct{}))
	if peerhttp.Status(err) == http.StatusConflict {
		c.mu.Lock()
		c.state.memory.Refused(a)
		c.mu.Unlock()
	}
	if unknown(err) {
		return true, nil
	}
	return false, err
}

// unwantedFor is how long a transfer goes on that is not planned: it may be again in a moment.
const unwantedFor = 15 * time.Second

// steer hurries the transfers that a pod waits for now, and ends those that lead nowhere. Called with mu.
func (c *Copier) steer(v *lifecycle.View, planned map[task]lifecycle.Action) {
	for id, t := range c.work.transfers {
		a, wanted := planned[id]
		switch s := c.state.records.byName[id.volume]; {
		case wanted:
			t.unwanted = 0
			t.urgent.Store(a.Urgent)
		case s == nil || s.Ending || s.Primary() != v.Self || !v.Peers[id.peer].Alive || t.unwanted > 0 && v.Now-t.unwanted > unwantedFor:
			t.cancel()
		case t.unwanted == 0:
			t.unwanted = v.Now
			c.loop.Within(unwantedFor + time.Second)
		}
	}
}

// pinBases notes the snapshots that transfers need, now or next time.
func (w *work) pinBases(s *state) {
	for _, mem := range s.memory {
		mem.Bases = mem.Bases[:0]
	}
	moving := map[route]bool{}
	for id, t := range w.transfers {
		for name, head := range t.heads {
			moving[route{name, id.peer}] = true
			s.memory.Of(name).Bases = append(s.memory.Of(name).Bases, head.Snapshot)
		}
	}
	maps.DeleteFunc(w.sent, func(to route, last sent) bool {
		r := s.records.byName[to.volume]
		if r == nil || r.Ending {
			return true
		}
		mem := s.memory.Of(to.volume)
		if !moving[to] && !slices.Contains(r.Copies, to.peer) && r.Target != to.peer && mem.Asker != to.peer {
			return true
		}
		mem.Bases = append(mem.Bases, last.id, last.half)
		return false
	})
}

func (c *Copier) last(to route) sent {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.work.sent[to]
}

func (c *Copier) note(to route, s sent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.work.sent[to] = s
}
