package copies

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// worthFreeing is the least room for which a copy is sent again in full.
	worthFreeing = 8 << 20
	// lastRoom is the room in bytes that a writer can use up before the kernel has freed that of a deleted snapshot.
	lastRoom = scarce / 2
	// Bases are weighed every weighEvery at most, and for one part in weighShare of the time.
	weighEvery, weighShare = 2 * time.Second, 50
)

// squeeze knows the snapshots that are kept for peers that take no copies now, and take room that writers need.
type squeeze struct {
	bases map[string][]string // [lifecycle.View.Squeezed]
	next  time.Duration       // when they may be weighed again
}

// weighBases begins to find out which bases are in the way. Called with mu.
func (c *Copier) weighBases(ctx context.Context, v *lifecycle.View) {
	s, bases := &c.state.squeeze, map[string][]string{}
	for _, r := range v.Records {
		l, away := v.Local[r.Name], slices.ContainsFunc(r.Copies, func(peer string) bool { return !r.Receives(v, peer) })
		for _, id := range l.Snapshots {
			if l.Files && r.Primary() == v.Self && id < l.Head.Snapshot && (away || id == r.Epoch().From.Snapshot) {
				bases[r.Name] = append(bases[r.Name], id)
			}
		}
	}
	if len(bases)+len(s.bases) == 0 || v.Now < s.next {
		return
	}
	s.next = math.MaxInt64
	c.running.Go(func() {
		began, found := c.now(), map[string][]string{}
		for name, ids := range bases {
			for _, id := range ids {
				switch is, err := c.inTheWay(ctx, name, id); {
				case ctx.Err() != nil, errors.Is(err, volume.ErrNoSnapshot), errors.Is(err, fs.ErrNotExist): // pruned meanwhile
				case err != nil:
					c.cfg.Log.Warn("it is not known whether an old snapshot has to make room", "volume", name, "err", err)
				case is:
					found[name] = append(found[name], id)
				}
			}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if *s = (squeeze{found, c.now() + max(weighEvery, weighShare*(c.now()-began))}); len(found) > 0 {
			c.Changed()
		}
	})
}

// inTheWay is whether a base is to be deleted. The copy then gets all files again, so one that they mostly still share
// goes only as the last resort: when it holds more than the writers have left.
func (c *Copier) inTheWay(ctx context.Context, name, id string) (bool, error) {
	room, err := c.sender.roomFor(name)
	space := c.shelf.engine(name).Space
	if err != nil || room >= scarce || space == nil {
		return false, err
	}
	replaced, shared, err := space.Replaced(ctx, name, id)
	if room < lastRoom {
		shared = min(shared, room)
	}
	return replaced >= max(shared, worthFreeing), err
}

// wholeBytes is in the query of a snapshot that is no difference, with about the bytes that its files take.
const wholeBytes = "whole"

// used is about how many bytes this peer has of a volume; 0: that is not known.
func (j job) used(name string) int64 {
	meter := j.shelf.engine(name).Meter
	if meter == nil {
		return 0
	}
	bytes, err := meter.Used(name)
	if err != nil && !errors.Is(err, volume.ErrMissing) {
		j.cfg.Log.Warn("it is not known how full a volume is", "volume", name, "err", err)
	}
	return bytes
}
