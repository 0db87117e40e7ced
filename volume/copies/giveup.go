package copies

import (
	"context"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// GiveUp deletes this peer's data of a snapshot that Rookery has taken by itself, and takes it no more. That needs no
// quorum. The record follows when there is one: the other peers keep the snapshot. If none has it, the caller deletes
// the record: see [Copier.HeldElsewhere].
func (c *Copier) GiveUp(ctx context.Context, name string) error {
	return c.holding(ctx, func() error {
		c.mu.Lock()
		l, refused := c.state.local[name], lifecycle.Dispensable(c.view(), name)
		if refused == nil {
			c.state.givenUp[name] = true
		}
		c.mu.Unlock()
		if refused != nil || !exists(l) {
			return refused
		}
		if _, s := c.lookup(name); s != nil {
			c.capturer.unpin(pin{s.Source.Name, l.Head.Snapshot}) // else its volume would hold the blocks
		}
		_, err := c.execute(ctx, lifecycle.Action{Kind: lifecycle.Discard, Volumes: []string{name}}, []lifecycle.Local{l})
		return err
	}, name)
}

// Declines tells whether this peer is still to have a snapshot that it has given up, or that it lacks and has no room
// for. Without room for a volume, it has none for its history. It does not block.
func (c *Copier) Declines(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, mem := c.state.records.byName[name], c.state.memory[name]
	if s == nil || !slices.Contains(holders(s), c.cfg.Peer) {
		return false
	}
	from := c.state.records.byName[s.Source.Name]
	cramped := mem != nil && mem.NoRoom > 0 || from != nil && slices.Contains(from.Cramped, c.cfg.Peer)
	return c.state.givenUp[name] || cramped && s.Primary() != c.cfg.Peer && c.state.local[name].Head.Snapshot == ""
}

func holders(s *stored) []string { return append([]string{s.Primary()}, s.Copies...) }

// holderTime is how long the holders of a snapshot may take to say that they have it.
const holderTime = 3 * time.Second

// HeldElsewhere is false only if all other peers that are to have a snapshot say that they lack it.
func (c *Copier) HeldElsewhere(ctx context.Context, name string) bool {
	_, s := c.lookup(name)
	if s == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, holderTime)
	defer cancel()
	return slices.ContainsFunc(holders(s), func(peer string) bool {
		if peer == c.cfg.Peer {
			return false
		}
		theirs, err := c.remote.snapshots(ctx, peer, name)
		return err != nil || has(theirs, s.Epoch().From.Snapshot)
	})
}
