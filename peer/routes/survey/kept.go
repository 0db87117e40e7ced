package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Kept lists the data that belongs to no volume.
func (s Survey) Kept(ctx context.Context) (inventory.KeptData, error) {
	t, err := s.look(ctx, true)
	if err != nil {
		return inventory.KeptData{}, err
	}
	all := inventory.KeptData{Items: t.kept(), Unasked: map[string]string{}, Lacking: t.lacking()}
	aliases := s.Aliases(all.Items...)
	for i, k := range all.Items {
		all.Items[i].Alias = aliases[k.Claim]
	}
	for peer, err := range t.silent {
		all.Unasked[peer] = err.Error()
	}
	return all, nil
}

// lacking is [inventory.KeptData.Lacking]. Of a peer that is silent, it goes by what the snapshot's primary knows.
func (t *site) lacking() map[string][]string {
	all := map[string][]string{}
	for _, r := range t.Records {
		if !r.Frozen || !r.Made {
			continue
		}
		acknowledged, known := t.inventories[r.Primary()].Lags[r.Name]
		for _, peer := range append([]string{r.Primary()}, r.Copies...) {
			_, has := acknowledged[peer]
			if inv, answered := t.inventories[peer]; answered {
				has = inv.Data[r.Name].Head.Snapshot == r.Epoch().From.Snapshot
			} else if _, member := t.Peers[peer]; !known {
				has = member
			}
			if !has {
				all[r.Name] = append(all[r.Name], peer)
			}
		}
	}
	return all
}

// KeptOf lists the kept data of a claim, given as NAMESPACE/NAME, on the peers that answer. It does not measure it.
func (s Survey) KeptOf(ctx context.Context, claim string) ([]inventory.Kept, error) {
	t, err := s.look(ctx, false)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(t.kept(), func(k inventory.Kept) bool { return k.Claim != claim }), nil
}

// holding is what one peer has of kept data.
type holding struct {
	peer string
	copies.Data
}

func (t *site) kept() []inventory.Kept {
	byName := map[string][]holding{}
	for _, peer := range slices.Sorted(maps.Keys(t.inventories)) {
		for name, d := range t.inventories[peer].Data {
			if d.Kept != nil && (d.Kept.Life < 0 || d.Kept.Age < d.Kept.Life) {
				byName[name] = append(byName[name], holding{peer, d})
			}
		}
	}
	all := []inventory.Kept{}
	for name, holders := range byName {
		slices.SortStableFunc(holders, newestFirst)
		best := holders[0]
		k := inventory.Kept{
			ID: best.Kept.ID, Reason: best.Kept.Reason, Since: best.Kept.Since, Left: best.Kept.Life - best.Kept.Age, Bytes: best.Bytes,
			Name: name, Snapshot: best.Head.Snapshot, Kind: volume.KindReplicated, Pool: best.Pool, Journal: best.Changes,
		}
		if best.Files && best.Writable {
			k.Snapshot = "" // the files may have more
		}
		k.At = takenAt(best.Head)
		about := best.About
		if i := slices.IndexFunc(t.Records, func(r lifecycle.Record) bool { return r.Name == best.Kept.Of }); about.Claim == "" && i >= 0 {
			about = t.Records[i].About // an earlier version has kept it
		}
		k.Claim, k.Size, k.Manifest = about.Claim, about.Size, about.Manifest
		if k.Claim == "" {
			k.Former = t.formerOwner(best.peer, name)
		}
		if about.Local {
			k.Kind = volume.KindLocal
		} else if about.Frozen {
			k.Kind = "snapshot"
		}
		for _, h := range holders {
			if k.Peers = append(k.Peers, h.peer); h.Kept.Life < 0 && h.Head == best.Head { // peers may differ in version
				k.Left = h.Kept.Life
			}
		}
		all = append(all, k)
	}
	slices.SortFunc(all, func(a, b inventory.Kept) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Claim, b.Claim))
	})
	return all
}

// formerOwner is zero unless a peer's pool has named the data.
func (t *site) formerOwner(peer, name string) inventory.Former {
	for _, pool := range t.inventories[peer].Pools {
		if former, has := pool.Former[name]; has {
			return former
		}
	}
	return inventory.Former{}
}

// newestFirst orders what peers have under one name. Of one epoch the primary's files have all.
func newestFirst(a, b holding) int {
	if a.Files != b.Files && (a.Head.Epoch == b.Head.Epoch || a.Head.Epoch <= 0 || b.Head.Epoch <= 0) {
		if a.Files {
			return -1
		}
		return 1
	}
	return cmp.Or(b.Head.Compare(a.Head), b.journalRank()-a.journalRank())
}

// journalRank orders replicas of one snapshot by the writes that their journals add to it.
func (h holding) journalRank() int {
	switch {
	case !h.Changes:
		return 0
	case h.Kept == nil || !h.Kept.InSync:
		return 1
	}
	return 2
}

// Discard deletes the kept data with an ID on all peers that live.
func (s Survey) Discard(ctx context.Context, id string) error {
	t, err := s.look(ctx, false)
	if err != nil {
		return err
	}
	var peers []string
	for _, k := range t.kept() {
		if k.ID == id {
			peers = append(peers, k.Peers...)
		}
	}
	if len(peers) == 0 {
		return fmt.Errorf("no peer that answers has kept data with the ID %q: `rookery volumes kept` lists it", id)
	}
	slices.Sort(peers)
	for _, peer := range slices.Compact(peers) {
		if failed := s.Copier.Discard(ctx, peer, id); failed != nil {
			err = errors.Join(err, fmt.Errorf("on %s: %w", peer, failed))
		}
	}
	return err
}
