package copies

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"syscall"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// need is the room that a volume's next snapshot takes on a peer, beside all that the peer has.
type need struct {
	Volume string `json:"volume"`
	Bytes  int64  `json:"bytes"`
	Whole  bool   `json:"whole,omitempty"` // it shares nothing with the peer's copy
}

// admit answers a sender that is about to send the heads of a group: it refuses them unless all fit.
func (rc *receiver) admit(ctx context.Context, needs []need) (any, error) {
	byPool := map[string][]need{}
	for _, n := range needs {
		if err := rc.soon(ctx, func(v *lifecycle.View) error { return lifecycle.Receivable(v, n.Volume) }); err != nil {
			return nil, err
		}
		pool := rc.destination(n.Volume)
		byPool[pool] = append(byPool[pool], n)
	}
	for _, needs := range byPool {
		if err := rc.fit(needs); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(needs, func(n need) bool { return rc.resting(n.Volume) }) {
		return nil, errNoRoom
	}
	return struct{}{}, nil
}

// destination is the same for volumes whose snapshots are known to go into one pool.
func (rc *receiver) destination(name string) string {
	l, s := rc.lookup(name)
	if exists(l) || s == nil {
		return l.Pool
	}
	return cmp.Or(s.Preferred, s.Pool)
}

// fit returns an error with ENOSPC unless one pool has room for all of some snapshots, and notes the outcome.
func (rc *receiver) fit(needs []need) error {
	slices.SortFunc(needs, func(a, b need) int { return cmp.Compare(b.Bytes, a.Bytes) })
	short, err := rc.shortfall(needs)
	if err != nil {
		return err
	}
	replaced := rc.inTheirOwnWay(needs, short.Needs-short.Room)
	rc.remember(func(m lifecycle.Memories) {
		for _, n := range needs {
			m.Blocked(n.Volume, slices.Contains(replaced, n.Volume), rc.now())
			m.Of(n.Volume).Shortfall = lifecycle.Shortfall{}
		}
		if short.Needs > 0 {
			m.Of(needs[0].Volume).Shortfall = short
			for _, name := range append(replaced, needs[0].Volume) {
				m.Of(name).NoRoom = rc.now()
			}
		}
	})
	if short.Needs == 0 {
		return nil
	}
	rc.Changed()
	return fmt.Errorf("%s: %w", short, syscall.ENOSPC)
}

// shortfall is that of snapshots in one pool; the zero value if they fit.
func (rc *receiver) shortfall(needs []need) (s lifecycle.Shortfall, err error) {
	for _, n := range needs {
		part, err := rc.partHere(n.Volume)
		if err != nil {
			return s, err
		}
		if part != nil { // it is continued, or deleted
			n.Bytes = max(n.Bytes-part.Bytes, 0)
		}
		s.Needs += n.Bytes
	}
	room, err := rc.roomFor(needs[0].Volume)
	if s.Room = room - rc.headroom(); err != nil || s.Needs <= max(s.Room, 0) {
		return lifecycle.Shortfall{}, err
	}
	return s, nil
}

// inTheirOwnWay names the copies that would have to be deleted to free so many bytes, the largest first. Only one
// that is sent whole counts. There are none if that would not help.
func (rc *receiver) inTheirOwnWay(needs []need, lacking int64) (names []string) {
	for _, n := range needs {
		if l, _ := rc.lookup(n.Volume); lacking > 0 && n.Whole && l.Head.Snapshot != "" {
			names, lacking = append(names, n.Volume), lacking-rc.used(n.Volume)
		}
	}
	if lacking > 0 {
		return nil
	}
	return names
}

// shortfalls are [Inventory.Shortfalls].
func shortfalls(memory lifecycle.Memories) map[string]lifecycle.Shortfall {
	all := map[string]lifecycle.Shortfall{}
	for name, mem := range memory {
		if mem.Shortfall.Needs > 0 {
			all[name] = mem.Shortfall
		}
	}
	return all
}
