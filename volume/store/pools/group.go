package pools

import (
	"context"
	"maps"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// frozenFor is how long pods are frozen at most for snapshots in several pools, as it is for one without btrfs.
const frozenFor = 5 * time.Second

// SnapshotAll implements volume.GroupSnapshotter. Each pool takes its own snapshots. If only one has changed, and the
// others still have not afterwards, its moment holds for all. Else they are taken again while the pods are frozen.
func (r replicated) SnapshotAll(ctx context.Context, names []string) ([]volume.Snapshot, error) {
	parts, taken := map[Store][]string{}, map[string]volume.Snapshot{}
	for _, name := range names {
		store, err := r.at(name)
		if err == nil {
			_, err = store.Path(name)
		}
		if err != nil {
			return nil, err
		}
		parts[store] = append(parts[store], name)
	}
	changed, err := snapshotEach(ctx, parts, taken)
	if err == nil && len(changed) == 1 {
		var later []Store
		others := maps.Clone(parts)
		delete(others, changed[0])
		later, err = snapshotEach(ctx, others, taken)
		changed = append(changed, later...)
	}
	if err == nil && len(changed) > 1 {
		err = shelf.Frozen(ctx, r.set.cfg.Freeze, names, func(bool) error {
			ctx, cancel := context.WithTimeout(ctx, frozenFor)
			defer cancel()
			_, err := snapshotEach(ctx, parts, taken)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	all := make([]volume.Snapshot, len(names))
	for i, name := range names {
		all[i] = taken[name]
	}
	return all, nil
}

// snapshotEach puts snapshots into taken, and returns the stores in which one is new.
func snapshotEach(ctx context.Context, parts map[Store][]string, taken map[string]volume.Snapshot) (changed []Store, err error) {
	for store, names := range parts {
		known := map[string]bool{}
		for _, name := range names {
			before, err := store.Snapshots(name)
			if err != nil {
				return nil, err
			}
			for _, s := range before {
				known[name+"/"+s.ID] = true
			}
		}
		all, err := store.SnapshotAll(ctx, names)
		if err != nil {
			return nil, err
		}
		isNew := false
		for i, name := range names {
			taken[name], isNew = all[i], isNew || !known[name+"/"+all[i].ID]
		}
		if isNew {
			changed = append(changed, store)
		}
	}
	return changed, nil
}
