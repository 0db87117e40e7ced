package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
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
		inv := t.inventories[peer]
		if err := t.silent[peer]; err != nil {
			all = append(all, inventory.Pool{Peer: peer, Data: []string{}, Fault: err.Error()})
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

// poolProblems are the pools that cannot be used, are full or have loose limits, and the moves between them that are stuck.
func (t *site) poolProblems() (all []adminwire.Problem) {
	for _, p := range t.pools() {
		id, what := poolID(p), "pool "+p.Name+" of peer "+p.Peer
		switch {
		case p.Name == "":
		case p.ReadOnly:
			all = append(all, adminwire.Problem{ID: id, Severity: adminwire.Critical, What: what + " cannot be used: " + p.Fault,
				Do: fmt.Sprintf("free space on the disk of %s. The pool's pods are restarted, and it is mounted again by itself. "+
					"If this lasts, delete its pods that have no controller, and end programs that have its files open; or reboot %s",
					p.Dir, p.Peer)})
		case p.Fault != "":
			problem := adminwire.Problem{
				ID: id, What: what + " cannot be used: " + p.Fault,
				Do: fmt.Sprintf("mount its disk for %s again, and see `journalctl -k` there: the pool is taken up by itself. "+
					"If the disk is gone for good: `rookery pools remove %s %s --force`", p.Dir, p.Name, p.Peer),
			}
			if len(p.Data) > 0 {
				problem.Severity = adminwire.Critical
				problem.What += ". It has data of " + t.names(slices.Compact(slices.Clone(p.Data)), ", ")
			}
			all = append(all, problem)
		case p.Stuck != "":
			all = append(all, adminwire.Problem{ID: id, Patience: catchUp, What: what + " is not cleared: " + p.Stuck,
				Do: "it is retried automatically; if this lasts, " + adminwire.ReadLog(p.Peer)})
		case p.Name != volume.DefaultPool && p.Size > 0 && p.Free < poolFull && p.Room >= poolFull:
			all = append(all, adminwire.Problem{ID: id,
				What: "the disk of " + what + " is full: its replicated volumes still have room, but other files there do not",
				Do:   "free space on that disk, or run `rookery volumes move CLAIM --pool POOL`" + t.deletable(p.Peer, p.Name)})
		case p.Name != volume.DefaultPool && p.Size > 0 && p.Room < poolFull:
			all = append(all, adminwire.Problem{ID: id, What: what + " is full: writes to its volumes and copies to it may fail",
				Do: "free space on its disk, or run `rookery volumes move CLAIM --pool POOL`" + t.deletable(p.Peer, p.Name)})
		case p.Rationed:
			all = append(all, adminwire.Problem{ID: id, Severity: adminwire.Critical,
				What: what + ` is nearly full: a volume that keeps growing gets "disk quota exceeded", so that the others can write`,
				Do:   "free 1 GiB on its disk or in its volumes, whose sizes `rookery volumes` shows, or move a volume away"})
		}
		all = slices.Concat(all, t.limitProblems(p, what), imageProblems(p, what))
		for _, m := range p.Moves {
			if m.Stuck != "" {
				all = append(all, adminwire.Problem{
					ID: id + "/" + m.Name, Object: claimObject(m.Claim), Patience: catchUp,
					What: fmt.Sprintf("%s does not move from %s to pool %s: %s",
						t.aliases.Name(cmp.Or(m.Claim, m.Name)), what, m.To, m.Stuck),
					Do: "remove that obstacle, and it is retried automatically; `rookery volumes move CLAIM --pool POOL` chooses another pool",
				})
			}
		}
	}
	return all
}

// deletable continues the advice for a full pool with what the user can delete there, if there is anything.
func (t *site) deletable(peer, pool string) (advice string) {
	var snapshots, kept bool
	for _, d := range t.inventories[peer].Data {
		if cmp.Or(d.Pool, volume.DefaultPool) == pool {
			snapshots, kept = snapshots || d.About.Frozen && d.Kept == nil, kept || d.Kept != nil
		}
	}
	if snapshots {
		advice += "; or delete snapshots that `rookery get volumesnapshots -A` lists"
	}
	if kept {
		advice += "; or discard what `rookery volumes kept` lists"
	}
	return advice
}

// imageProblems are those of the image file of a pool that works, which is called what.
func imageProblems(p inventory.Pool, what string) (all []adminwire.Problem) {
	if !p.TurnedReadOnly.IsZero() && !p.ReadOnly {
		all = append(all, adminwire.Problem{
			ID: poolID(p) + "/remounted",
			What: fmt.Sprintf("%s was read-only at %s, and is mounted again: writes that its pods had not synced are lost",
				what, p.TurnedReadOnly.UTC().Format("2006-01-02 15:04 MST")),
			Do: "check `df -h` and `journalctl -k` on " + p.Peer + " for a full or failing disk. This warning ends after a day",
		})
	}
	if p.AnchorFault != "" {
		all = append(all, adminwire.Problem{
			ID:   poolID(p) + "/freeze",
			What: fmt.Sprintf("a hypervisor's backup may hang %s, because %s may be frozen after its disk: %s", p.Peer, what, p.AnchorFault),
			Do:   "remove that cause, and restart rookery there. Until then, turn off the freezing of file systems for that machine",
		})
	}
	if p.ContentsFault != "" {
		all = append(all, adminwire.Problem{
			ID:   poolID(p) + "/contents",
			What: "the disk of " + what + " does not say whose its volumes are, which matters if the cluster is lost: " + p.ContentsFault,
			Do:   "remove that cause on " + p.Peer + "; it is retried automatically",
		})
	}
	if p.ResizeFault != "" {
		all = append(all, adminwire.Problem{
			ID: poolID(p) + "/size", Patience: catchUp, Early: adminwire.Hidden,
			What: "the size of " + what + " does not follow its disk: " + p.ResizeFault,
			Do:   "it is retried automatically; if this lasts, " + adminwire.ReadLog(p.Peer),
		})
	}
	return all
}

// limitProblems are those of the size limits in a pool, which is called what.
func (t *site) limitProblems(p inventory.Pool, what string) []adminwire.Problem {
	switch {
	case len(p.Stalling) > 0:
		return []adminwire.Problem{{
			ID: poolID(p) + "/stalls", Severity: adminwire.Remark, See: adminwire.SeeKept,
			What: fmt.Sprintf("size limits in %s are checked only now and then, because of the many files of %s: a volume "+
				"can pass its limit, and a full one may stay full for a while after files are deleted",
				what, t.names(slices.Compact(slices.Sorted(slices.Values(p.Stalling))), ", ")),
			Do: "a claim that needs an exact limit belongs in another pool: `rookery volumes move CLAIM --pool POOL`. " +
				"The files of a deleted claim count until `rookery volumes discard`",
		}}
	case p.Uncounted:
		return []adminwire.Problem{{
			ID: poolID(p) + "/uncounted", Patience: catchUp, Early: adminwire.Remark,
			What: "until btrfs has counted the files in " + what + " again, size limits there do not hold, " +
				"and a full volume stays full",
			Do: "it is counted automatically; if this lasts, " + adminwire.ReadLog(p.Peer),
		}}
	}
	return nil
}

// transplanted is the risk of a local volume whose disk has been moved from a dead peer to another one; else it is zero.
func (t *site) transplanted(r lifecycle.Record) lifecycle.Risk {
	for _, peer := range slices.Sorted(maps.Keys(t.inventories)) {
		if d := t.inventories[peer].Data[r.Name]; r.Local && !r.Ending && !t.Peers[r.Primary()].Alive && d.Files && d.Pool != "" {
			return lifecycle.Risk{
				What: fmt.Sprintf("is local to %s, and its files are in pool %s of %s now", r.Primary(), d.Pool, peer),
				Do: fmt.Sprintf("to use them there, delete the claim once %s is removed from the cluster. The files are then kept: "+
					"`rookery volumes kept` has their ID, and `rookery volumes restore ID` creates the claim again", r.Primary()),
			}
		}
	}
	return lifecycle.Risk{}
}

// underPools makes the problems of volumes that have data in a failed pool consequences of that.
func (t *site) underPools(problems []adminwire.Problem) []adminwire.Problem {
	for _, pool := range t.pools() {
		for i, p := range problems {
			if pool.Fault != "" && slices.Contains(pool.Data, strings.TrimPrefix(p.ID, "volume/")) {
				problems[i].Cause = poolID(pool)
			}
		}
	}
	return problems
}

// failedPool names the pool in which a peer has data of a volume, if that cannot be used.
func (t *site) failedPool(peer string, r lifecycle.Record) string {
	for _, p := range t.inventories[peer].Pools {
		if p.Fault != "" && slices.Contains(p.Data, cmp.Or(r.Claim, r.Name)) {
			return p.Name
		}
	}
	return ""
}

func poolID(p inventory.Pool) string { return "volumes/" + p.Peer + "/pool/" + p.Name }

// misplaced are the volumes whose peer lacks their pool, and the local ones whose files are in none.
func (t *site) misplaced() (all []adminwire.Problem) {
	for _, r := range t.Records {
		peer, member := t.Peers[r.Primary()]
		inv := t.inventories[r.Primary()]
		if !member || r.Frozen || r.Ending {
			continue
		}
		p := adminwire.Problem{ID: "volume/" + cmp.Or(r.Claim, r.Name) + "/pool", Object: claimObject(r.Claim), Patience: catchUp}
		switch data := inv.Data[r.Name]; {
		case r.Local && r.Made && !r.Awaiting && len(inv.Pools) > 0 && t.failedPool(r.Primary(), r) == "" && !data.Files:
			p.Severity, p.Early, p.Patience = adminwire.Critical, adminwire.Hidden, 0
			p.What = fmt.Sprintf("the local volume of claim %s has lost its files: no pool of %s has them", r.Shown(), r.Primary())
			p.Do = "if their disk still works, add it again with `rookery pools add`; " +
				"else delete the claim, and restore it from a backup or create it empty"
		case peer.Pools.State(r.Pool) == "":
			p.What = fmt.Sprintf("the volume of claim %s asks for pool %s, which its peer %s does not have", r.Shown(), r.Pool, r.Primary())
			p.Do = fmt.Sprintf("`rookery pools add %s %s DIRECTORY`; or leave it where it is: `rookery volumes move %s --pool %s`",
				r.Pool, r.Primary(), r.Shown(), cmp.Or(data.Pool, volume.DefaultPool))
		default:
			continue
		}
		all = append(all, p)
	}
	return all
}

// poolFull is the room below which a pool is full, in bytes.
const poolFull = 64 << 20
