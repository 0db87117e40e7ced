package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/copies"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Pools lists the pools of all peers.
func (s Survey) Pools(ctx context.Context) ([]inventory.Pool, error) {
	t, err := s.look(ctx, false)
	if err != nil {
		return nil, err
	}
	return t.pools(), nil
}

func (t *site) pools() (all []inventory.Pool) {
	for _, peer := range slices.Sorted(maps.Keys(t.Peers)) {
		inv, answered := t.inventories[peer]
		if err := t.silent[peer]; err != nil || answered && len(inv.Pools) == 0 {
			all = append(all, inventory.Pool{Peer: peer, Data: []string{}, Fault: cmp.Or(err, copies.ErrNoInventory).Error()})
		}
		for _, pool := range inv.Pools {
			pool.Peer = peer
			all = append(all, pool)
		}
	}
	return all
}

// hasPools tells whether any peer has more than the default one.
func (t *site) hasPools() bool {
	for _, peer := range t.Peers {
		if peer.Pools != "" {
			return true
		}
	}
	return false
}

// poolProblems are the pools that cannot be used or are full, and the data that is not in the pool that it should be in.
func (t *site) poolProblems() (all []admin.Problem) {
	for _, p := range t.pools() {
		id, what := "volumes/"+p.Peer+"/pool/"+p.Name, "pool "+p.Name+" of peer "+p.Peer
		switch {
		case p.Name == "":
		case p.Fault != "":
			problem := admin.Problem{
				ID: id, What: what + " cannot be used: " + p.Fault,
				Do: fmt.Sprintf("mount its disk for %s again, and see `journalctl -k` there: the pool is taken up by itself. "+
					"If the disk is gone for good: `rookery pools remove %s %s --force`", p.Dir, p.Name, p.Peer),
			}
			if len(p.Data) > 0 {
				problem.Severity, problem.What = admin.Critical, problem.What+". It has data of "+strings.Join(p.Data, ", ")
			}
			all = append(all, problem)
		case p.Stuck != "":
			all = append(all, admin.Problem{ID: id, Patience: catchUp, What: what + " is not cleared: " + p.Stuck,
				Do: "it is retried automatically; if this lasts, " + admin.ReadLog(p.Peer)})
		case p.Name != volume.DefaultPool && p.Size > 0 && p.Room < poolFull:
			all = append(all, admin.Problem{ID: id, What: what + " has no room left: writes to its volumes and copies to it fail",
				Do: "free space on its disk, delete snapshots or kept data, or run `rookery volumes move CLAIM --pool POOL`"})
		}
		for _, m := range p.Moves {
			if m.Stuck != "" {
				all = append(all, admin.Problem{
					ID: id + "/" + m.Name, Object: claimObject(m.Claim), Patience: catchUp,
					What: fmt.Sprintf("%s does not move from %s to pool %s: %s", cmp.Or(m.Claim, m.Name), what, m.To, m.Stuck),
					Do:   "remove that obstacle, and it is retried automatically; `rookery volumes move CLAIM --pool POOL` chooses another pool",
				})
			}
		}
	}
	for _, r := range t.Records {
		if peer, member := t.Peers[r.Primary()]; member && !r.Frozen && !r.Ending && peer.Pools.State(r.Pool) == "" {
			all = append(all, admin.Problem{
				ID: "volume/" + cmp.Or(r.Claim, r.Name) + "/pool", Object: claimObject(r.Claim), Patience: catchUp,
				What: fmt.Sprintf("the volume of claim %s asks for pool %s, which its peer %s does not have", r.Claim, r.Pool, r.Primary()),
				Do: fmt.Sprintf("`rookery pools add %s %s DIRECTORY`, or `rookery volumes move %s --pool default`",
					r.Pool, r.Primary(), r.Claim),
			})
		}
	}
	return all
}

// poolFull is the room below which a pool is full, in bytes.
const poolFull = 64 << 20
