package survey

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// damage is what the peers' scrubs have found.
func (t *site) damage() (all []adminwire.Problem) {
	for _, peer := range slices.Sorted(maps.Keys(t.inventories)) {
		inv := t.inventories[peer]
		for _, r := range t.Records {
			if files, found := inv.Data[r.Name].Damaged, inv.Damage[r.Name]; !r.Ending && files+found.Files != "" {
				all = append(all, t.damaged(r, peer, files, found))
			}
		}
		if inv.Unscrubbed != "" {
			all = append(all, adminwire.Problem{
				ID: "volumes/" + peer + "/scrub", What: "peer " + peer + " cannot scrub its volumes: " + inv.Unscrubbed,
				Do: "look at its disk with `journalctl -k`; then run `rookery volumes scrub`",
			})
		}
	}
	return all
}

// damaged tells of the files of a volume that are damaged on a peer; if there are none, of those that were.
func (t *site) damaged(r lifecycle.Record, peer, files string, found inventory.Damage) adminwire.Problem {
	p := adminwire.Problem{ID: "volume/" + cmp.Or(r.Claim, r.Name) + "/damaged/" + peer, Object: claimObject(r.Claim)}
	what, disk := "the copy of claim "+r.Shown(), "check the disk of "+peer+" with `journalctl -k` and `smartctl`"
	p.Do = "it is repaired automatically from a peer with an intact copy. If the files were deleted or replaced, " +
		"run `rookery volumes scrub` once the copy has caught up. Also " + disk
	if r.Frozen {
		what, p.Object = t.snapshotCalled(r.Claim), adminwire.ObjectOf("VolumeSnapshot", r.Claim)
		p.ID = "snapshots/" + r.Claim + "/damaged/" + peer
	} else if r.Primary() == peer {
		what, p.Severity = "the volume of claim "+r.Shown(), adminwire.Critical
		p.Do = "if this lasts: `rookery volumes move " + r.Shown() + " PEER` to a peer whose copy is intact and in sync; or " +
			"delete the files or replace them from a backup, and run `rookery volumes scrub`. Also " + disk
	}
	p.What = fmt.Sprintf("%s on %s has damaged files: %s", what, peer, files)
	if files == "" {
		p.ID, p.Severity, p.Do = p.ID+"/mended", adminwire.Warning,
			disk+". This warning ends after a day, or when `rookery volumes scrub` finds no damage"
		p.What = fmt.Sprintf("%s on %s had damaged files, which were repaired or replaced: %s", what, peer, found.Files)
	} else if found.Unmended != "" {
		p.What += "; they are not repaired yet: " + found.Unmended
	}
	return p
}
