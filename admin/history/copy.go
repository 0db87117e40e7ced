package history

import (
	"context"
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

const (
	// copyBudget is the memory of the neighbour's tracks in bytes: a day of 25 workloads with claims, or 5 hours of 100.
	copyBudget = budget / 4
	// copyDelay is how long after its own sample a peer asks for its neighbour's, and then waits for the answer.
	copyDelay = 5 * time.Second
)

// origin splits the group of a copied track, "GROUP@PEER". Earlier versions ignore such a group.
func (k key) origin() (_ key, peer string) {
	k.of, peer, _ = strings.Cut(k.of, "@")
	return k, peer
}

// copyNeighbour fetches the samples that another peer has taken since the last call, so that they outlive its crash.
// Only Run calls it, and may read what it alone writes without mu.
func (r *Recorder) copyNeighbour(ctx context.Context) {
	peer := r.cfg.Neighbour()
	if peer == "" {
		return
	}
	select {
	case <-ctx.Done():
		return
	case <-time.After(copyDelay):
	}
	ctx, cancel := context.WithTimeout(ctx, copyDelay)
	defer cancel()
	since := adminapi.UsageKept
	if peer == r.copied.peer {
		since = time.Duration(r.minute-r.copied.minute+1) * time.Minute // one more: its clock may be behind
	}
	tracks, err := r.cfg.Fetch(ctx, peer, since, time.Since(r.sampled))
	if err != nil {
		r.cfg.Log.Debug("the usage of a peer is not copied", "peer", peer, "err", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copied.peer, r.copied.minute = peer, r.minute
	r.copied.add(tracks)
}

// copied is the tracks of other peers, in this peer's minutes.
type copied struct {
	store
	peer   string // that was asked last
	minute int    // when
}

// add takes the answer of c.peer. Unlike put it gives up only the oldest hours: what has ended there matters most.
func (c *copied) add(tracks []adminapi.Track) {
	for _, in := range tracks {
		k := key{in.Of + "@" + c.peer, in.Kind, in.Namespace, in.Name, in.Metric}
		for i := len(in.Minutes)/4 - 1; i >= 0; i-- {
			minute, v := c.minute-in.Skip-i, math.Float32frombits(binary.LittleEndian.Uint32(in.Minutes[4*i:]))
			if minute > 0 && !isNone(v) && minute > c.track(k).last {
				c.track(k).put(minute, v)
			}
		}
	}
	for first := (c.minute - keptMinutes) / 60; c.dropBefore(first) > copyBudget; {
		first++
	}
}
