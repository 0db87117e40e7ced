package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// checkSpace fails if the files of the plan's new volumes do not fit into their pools together. A pool whose size is not
// known is taken to have enough space.
func (p *planner) checkSpace(ctx context.Context) (err error) {
	var pools []inventory.Pool
	for _, s := range p.plan.Steps {
		if p.Pools == nil || s.volume == nil || s.volume.create == nil || s.volume.files == "" {
			continue
		}
		if pools == nil {
			if pools, err = p.Pools(ctx); err != nil {
				return fmt.Errorf("ask the peers for their free space: %w", err)
			}
		}
		saved, peer, pool := p.from.saved(s.volume.files), volume.Home(s.volume.create), volume.Pool(s.volume.create)
		i := slices.IndexFunc(pools, func(on inventory.Pool) bool { return on.Peer == peer && on.Name == pool && on.Size > 0 })
		if i < 0 {
			continue
		}
		if free := pools[i].Room; saved.Bytes > free {
			return fmt.Errorf("claim %s has %s of files, and the pool %s on %s has space for %s: free some there, or "+
				"choose another peer with --peer", saved.Shown(), size(saved), pool, peer, units.BytesSize(float64(max(free, 0))))
		}
		pools[i].Room -= saved.Bytes
	}
	return nil
}
