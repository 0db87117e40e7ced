package pools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/shelf"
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

// Replicated opens the default pool's store, and returns one for the replicated volumes of all pools. That has the
// further methods of the former, by which package copies tells btrfs from plain directories.
func (s *Set) Replicated() (Store, error) {
	store, err := s.all()[0].open(true)
	if err != nil {
		return nil, err
	}
	if slow, is := store.(interface{ Every() time.Duration }); is {
		return plainStores{replicated{s}, slow.Every()}, nil
	}
	return btrfsStores{replicated{s}}, nil
}

type plainStores struct {
	replicated
	every time.Duration
}

func (p plainStores) Every() time.Duration { return p.every }

// checksummed is what a store on btrfs can do.
type checksummed interface {
	Errors() (uint64, error)
	Scrub(ctx context.Context, slow bool) (whole bool, err error)
	Amend(name, id string, mend func(dir string) error) error
	Sync() error
}

type btrfsStores struct{ replicated }

// each calls do for the stores that work.
func (b btrfsStores) each(do func(checksummed) error) (err error) {
	for _, d := range b.set.all() {
		if store, is := d.opened().(checksummed); is && d.failure() == nil {
			err = errors.Join(err, do(store))
		}
	}
	return err
}

func (b btrfsStores) Errors() (sum uint64, err error) {
	err = b.each(func(s checksummed) error { n, err := s.Errors(); sum += n; return err })
	return sum, err
}

func (b btrfsStores) Scrub(ctx context.Context, slow bool) (bool, error) {
	whole := true
	err := b.each(func(s checksummed) error { is, err := s.Scrub(ctx, slow); whole = whole && is; return err })
	return whole, err
}

func (b btrfsStores) Amend(name, id string, mend func(dir string) error) error {
	return b.use(name, func(store Store) error {
		if s, is := store.(checksummed); is {
			return s.Amend(name, id, mend)
		}
		return fmt.Errorf("pool %s has no btrfs", b.set.Of(name))
	})
}

// Sync commits the pool of a volume, so that [Set.Room] counts all that was written.
func (s *Set) Sync(name string) error {
	if store, is := s.home(name).opened().(checksummed); is {
		return store.Sync()
	}
	return nil
}
