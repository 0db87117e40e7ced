package wholesite

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// waiting is a volume of the backup that does not have its files yet.
type waiting struct {
	backup.Volume
	pool      string // that it must be in
	preferred string // in place of that, on a peer that has it
	// begun is the peer that an interrupted run has given a part of the files; "": none.
	begun string
}

func (p *Plan) waiting(live []v1.PersistentVolume) (all []waiting) {
	for _, v := range p.Volumes {
		i := slices.IndexFunc(live, func(pv v1.PersistentVolume) bool { return pv.Name == v.Name })
		if i < 0 || v.Lacks != "" || live[i].Annotations[volume.AwaitsAnnotation] == "" || volume.AwaitsImport(&live[i]) {
			continue
		}
		w := waiting{Volume: v, pool: volume.Pool(&live[i]), preferred: volume.PreferredPool(&live[i])}
		if live[i].Annotations[volume.AwaitsAnnotation] != volume.AwaitsFiles {
			w.begun = volume.Home(&live[i])
		}
		all = append(all, w)
	}
	return all
}

// place says by the name of each volume that fits where it goes: to this peer, as "", or else to the one with most room.
// The small ones come first, so that most of a site that is too large for one machine runs. The error names the rest.
func place(all []waiting, pools []inventory.Pool, self string) (on map[string]string, tooLarge error) {
	on, pools = map[string]string{}, slices.Clone(pools)
	for _, w := range slices.SortedStableFunc(slices.Values(all), func(a, b waiting) int { return cmp.Compare(a.Bytes, b.Bytes) }) {
		if w.begun != "" { // its part takes room already
			on[w.Name] = ""
			continue
		}
		var best *inventory.Pool
		for i := range pools {
			pool := &pools[i]
			if w.goesTo(*pool, pools) && pool.Fault == "" && pool.Room >= w.Bytes &&
				(best == nil || best.Peer != self && (pool.Peer == self || pool.Room > best.Room)) {
				best = pool
			}
		}
		if best == nil {
			tooLarge = errors.Join(tooLarge, fmt.Errorf("claim %s still waits: no peer has room for its %s in the pool %s; "+
				"join a machine, or add a disk with `rookery pools add`", w.Shown(), units.BytesSize(float64(w.Bytes)), w.pool))
			continue
		}
		if best.Room, on[w.Name] = best.Room-w.Bytes, best.Peer; best.Peer == self {
			on[w.Name] = ""
		}
	}
	return on, tooLarge
}

// goesTo tells whether a pool is the one in which its peer would put the volume.
func (w waiting) goesTo(pool inventory.Pool, all []inventory.Pool) bool {
	if w.preferred != "" && slices.ContainsFunc(all, func(other inventory.Pool) bool {
		return other.Peer == pool.Peer && other.Name == w.preferred
	}) {
		return pool.Name == w.preferred
	}
	return pool.Name == w.pool
}
