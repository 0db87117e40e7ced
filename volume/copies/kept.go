package copies

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// checkpoint is how often the age of kept data is written. After a crash it is kept for so much longer at most.
const checkpoint = 3 * time.Hour

// age adds the time that has passed to the age of kept data: when that ends it, now and then, and when the process ends.
func (c *Copier) age(ending bool) error {
	c.mu.Lock()
	now, passed, due := c.now(), map[string]time.Duration{}, ending
	counted := map[string]time.Duration{}
	for name, l := range c.state.local {
		if k := l.Kept; k != nil && k.Age < k.Life {
			since, known := c.work.counted[name]
			if !known {
				since = now
			}
			counted[name], passed[name] = since, now-since
			due = due || passed[name] >= min(checkpoint, k.Life-k.Age)
		}
	}
	c.work.counted = counted
	c.mu.Unlock()
	if !due || len(passed) == 0 {
		return nil
	}
	book, err := c.shelf.ledger()
	if err == nil {
		err = book.Change(func(all *ledger.Content) {
			for name, d := range passed {
				if e := all.Entries[name]; e.Kept != nil {
					e.Kept = new(*e.Kept)
					e.Kept.Age += d
					all.Entries[name] = e
				}
			}
		})
	}
	if err != nil {
		return fmt.Errorf("note the age of kept data: %w", err)
	}
	c.mu.Lock()
	for name := range passed {
		c.work.counted[name] = now
	}
	c.mu.Unlock()
	for name := range passed {
		err = errors.Join(err, c.rescan(name, nil))
	}
	return err
}

const (
	// scarce is the room at which kept data gives way, in bytes above what volumes leave free.
	scarce = 512 << 20
	// freeing is how long a store may take to have the room of what was deleted.
	freeing = 30 * time.Second
)

// shortage tells whether kept data has to make room.
func (c *Copier) shortage() (s lifecycle.Shortage) {
	c.mu.Lock()
	for _, l := range c.state.local {
		if l.Kept.GivesWay() && (c.work.spared == 0 || c.now()-c.work.spared > freeing) {
			s.Local, s.Replicated = s.Local || l.About.Local, s.Replicated || !l.About.Local
		}
	}
	c.mu.Unlock()
	short := func(room func() (int64, error)) bool {
		bytes, err := room()
		if err != nil {
			c.cfg.Log.Warn("it is not known whether kept data has to make room", "err", err)
		}
		return err == nil && bytes < scarce
	}
	return lifecycle.Shortage{Replicated: s.Replicated && short(c.cfg.Room), Local: s.Local && c.cfg.LocalRoom != nil && short(c.cfg.LocalRoom)}
}

// Discard has a peer delete the kept data with an ID, on a person's word.
func (c *Copier) Discard(ctx context.Context, peer, id string) error {
	if peer == c.cfg.Peer {
		return c.discard(ctx, id)
	}
	return c.remote.call(ctx, peer, "discard", id, new(struct{}))
}

func (c *Copier) discard(ctx context.Context, id string) (err error) {
	if err := errors.Join(c.cfg.Current(ctx), c.registry.catchUp(ctx), c.replan(ctx)); err != nil {
		return fmt.Errorf("look whether the data is in use: %w", err)
	}
	var names []string
	c.mu.Lock()
	for name, l := range c.state.local {
		if l.Kept != nil && l.Kept.ID == id {
			names = append(names, name)
		}
	}
	c.mu.Unlock()
	for _, name := range names {
		err = errors.Join(err, c.holding(ctx, func() error {
			c.mu.Lock()
			l, refused := c.state.local[name], lifecycle.Discardable(c.view(), name)
			c.mu.Unlock()
			if refused != nil {
				return refused
			}
			c.cfg.Log.Info("kept data is discarded, or was restored", "id", id, "claim", l.About.Claim)
			_, err := c.execute(ctx, lifecycle.Action{Kind: lifecycle.Discard, Volumes: []string{name}}, []lifecycle.Local{l})
			return err
		}, name))
	}
	return err
}
