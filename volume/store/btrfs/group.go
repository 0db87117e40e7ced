package btrfs

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Snapshot implements volume.Snapshotter. It writes nothing if nothing has changed.
func (s *Store) Snapshot(ctx context.Context, name string) (volume.Snapshot, error) {
	all, err := s.SnapshotAll(ctx, []string{name})
	if err != nil {
		return volume.Snapshot{}, err
	}
	return all[0], nil
}

// SnapshotAll implements volume.GroupSnapshotter. The kernel takes a snapshot of one subvolume at a time, so pods
// are frozen if more than one is being written to.
func (s *Store) SnapshotAll(ctx context.Context, names []string) ([]volume.Snapshot, error) {
	g := group{store: s, names: slices.Compact(slices.Sorted(slices.Values(names)))}
	for _, name := range g.names {
		path, err := s.Path(name)
		if err != nil {
			return nil, err
		}
		newest, err := s.Newest(name)
		if err != nil {
			return nil, err
		}
		g.members = append(g.members, &member{dir: filepath.Dir(path), base: newest.ID, newest: newest})
	}
	if err := g.snapshot(ctx); err != nil {
		return nil, fmt.Errorf("take a snapshot of volume %s: %w", strings.Join(g.names, " and "), err)
	}
	for _, m := range g.members {
		if m.newest.ID != m.base {
			s.charge(ctx, m.dir, m.newest.ID, m.base)
		}
	}
	all := make([]volume.Snapshot, len(names))
	for i, name := range names {
		all[i] = g.members[slices.Index(g.names, name)].newest
	}
	return all, nil
}

// group is the volumes of which snapshots of one moment are being taken.
type group struct {
	store   *Store
	names   []string
	members []*member // in the order of names
}

func (g *group) snapshot(ctx context.Context) (err error) {
	stale, err := g.stale()
	if err == nil && !(g.single() && len(stale) == 1) {
		stale, err = g.staleAfterFlush()
	}
	if err != nil || len(stale) == 0 {
		return err
	}
	// One subvolume alone needs no draft. Its moment holds for the others if they are still unchanged afterwards.
	if only := stale[0]; len(stale) == 1 && len(only.of.sources) == 1 {
		if err := only.of.snapshotAlone(); err != nil || g.single() {
			return err
		}
		stale, err = g.staleAfterFlush()
		if err != nil || !slices.ContainsFunc(stale, func(s *source) bool { return s != only }) {
			return err
		}
	}
	defer func() {
		for _, m := range g.members {
			err = errors.Join(err, m.dropDrafts())
		}
	}()
	if err := g.draft(ctx, stale); err != nil {
		return err
	}
	moment := time.Now()
	for _, m := range g.members {
		if err := m.complete(ctx); err != nil {
			return err
		}
	}
	if g.subvolumes() > len(g.members) { // grafts have to be on the disk before the names, as drafts are
		if err := g.sync(); err != nil {
			return err
		}
	}
	for _, m := range g.members {
		if err := m.publish(moment); err != nil {
			return err
		}
	}
	return g.sync()
}

// single is whether all is in one subvolume.
func (g *group) single() bool { return len(g.members) == 1 && len(g.members[0].sources) == 1 }

// draft brings the drafts of all subvolumes to one moment. Those at rest come first. If at most one is busy, and the
// others are still unchanged after its draft, the moment of that draft holds for all, and no pod is frozen.
func (g *group) draft(ctx context.Context, stale []*source) error {
	var resting, busy []*source
	for _, s := range stale {
		if s.busy {
			busy = append(busy, s)
		} else {
			resting = append(resting, s)
		}
	}
	if g.store.freeze == nil {
		return draftAll(append(resting, busy...))
	}
	if err := draftAll(resting); err != nil {
		return err
	}
	if len(busy) <= 1 {
		if err := draftAll(busy); err != nil {
			return err
		}
		stale, err := g.staleAfterFlush()
		if err != nil || len(stale) == 0 || slices.Equal(stale, busy) {
			return err
		}
	}
	return shelf.Frozen(ctx, g.store.freeze, g.names, func(bool) error {
		stale, err := g.stale()
		if err == nil && len(stale) < g.subvolumes() { // a draft syncs its own subvolume
			stale, err = g.staleAfterFlush()
		}
		if err != nil {
			return err
		}
		return draftAll(stale)
	})
}

func draftAll(sources []*source) error {
	for _, s := range sources {
		if err := s.takeDraft(); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) subvolumes() (n int) {
	for _, m := range g.members {
		n += len(m.sources)
	}
	return n
}

// stale are the subvolumes that need a new draft, apart from data that is in memory only.
func (g *group) stale() (all []*source, err error) {
	for _, m := range g.members {
		stale, err := m.stale()
		if err != nil {
			return nil, err
		}
		all = append(all, stale...)
	}
	return all, nil
}

// staleAfterFlush is stale with what was in memory only.
func (g *group) staleAfterFlush() ([]*source, error) {
	if !g.store.flushes || g.flush() != nil { // a subvolume may have gone; any other failure shows below
		if err := g.sync(); err != nil {
			return nil, err
		}
	}
	return g.stale()
}

// flush covers the subvolumes that were last seen. One that was made since has changed its parent.
func (g *group) flush() (err error) {
	for _, m := range g.members {
		for _, s := range m.sources {
			err = errors.Join(err, m.open(s.path, flush))
		}
	}
	return err
}

// sync commits the pool. It writes nothing if there is nothing.
func (g *group) sync() error { return g.store.Sync() }
