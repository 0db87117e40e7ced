package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
)

// data is what is in a volume: its last write, and so all before it. nil: nothing.
type data struct {
	before *data
	depth  int
	at     time.Duration
	by     *machine
	pair   int // the last write that went to both volumes of the database
}

func (d *data) length() int {
	if d == nil {
		return 0
	}
	return d.depth
}

// has tells whether d has all that other has.
func (d *data) has(other *data) bool {
	for d.length() > other.length() {
		d = d.before
	}
	return d == other
}

// lacks is the first write of other that d does not have; nil: there is none.
func (d *data) lacks(other *data) (first *data) {
	for d != other {
		if d.length() > other.length() {
			d = d.before
		} else {
			first, other = other, other.before
		}
	}
	return first
}

type stored struct {
	files     *data
	hasFiles  bool
	size      int64
	snapshots map[string]*data
}

// store is a [volume.GroupSnapshotter] in memory. It has only what package ledger uses.
type store struct {
	volume.Snapshotter
	on      *machine
	volumes map[string]*stored
}

var errCrash = errors.New("the machine has lost its power")

func (s *store) image() map[string]*stored {
	all := map[string]*stored{}
	for name, v := range s.volumes {
		all[name] = &stored{v.files, v.hasFiles, v.size, maps.Clone(v.snapshots)}
	}
	return all
}

func (s *store) at(name string) *stored {
	if s.volumes[name] == nil {
		s.volumes[name] = &stored{snapshots: map[string]*data{}}
	}
	return s.volumes[name]
}

func (s *store) tidy(name string) {
	if v := s.volumes[name]; v != nil && !v.hasFiles && len(v.snapshots) == 0 {
		delete(s.volumes, name)
	}
}

func (s *store) List() ([]string, error) { return slices.Sorted(maps.Keys(s.volumes)), nil }

func (s *store) Path(name string) (string, error) {
	if v := s.volumes[name]; v == nil || !v.hasFiles {
		return "", volume.ErrMissing
	}
	return name, nil
}

func (s *store) Snapshots(name string) (all []volume.Snapshot, _ error) {
	if v := s.volumes[name]; v != nil {
		for _, id := range slices.Sorted(maps.Keys(v.snapshots)) {
			all = append(all, volume.Snapshot{ID: id})
		}
	}
	return all, nil
}

func (s *store) Create(_ context.Context, name string, size int64) error {
	if err := s.on.write(); err != nil {
		return err
	}
	s.at(name).hasFiles, s.at(name).size = true, size
	return nil
}

// Snapshot names snapshots by the machine's clock, which may be wrong, as [volume.NewSnapshot] does.
func (s *store) Snapshot(_ context.Context, name string) (volume.Snapshot, error) {
	v := s.volumes[name]
	if v == nil || !v.hasFiles {
		return volume.Snapshot{}, volume.ErrMissing
	}
	newest, taken := "", (s.on.now + s.on.clock).Milliseconds()
	for id := range v.snapshots {
		newest = max(newest, id)
	}
	if newest != "" && v.snapshots[newest] == v.files {
		return volume.Snapshot{ID: newest}, nil
	}
	if err := s.on.write(); err != nil {
		return volume.Snapshot{}, err
	}
	taken = max(taken, s.on.taken[newest]+1)
	id := fmt.Sprintf("%013d-%d", taken, len(s.on.taken))
	v.snapshots[id], s.on.taken[id] = v.files, taken
	return volume.Snapshot{ID: id}, nil
}

func (s *store) SnapshotAll(ctx context.Context, names []string) (all []volume.Snapshot, err error) {
	for _, name := range names {
		taken, err := s.Snapshot(ctx, name)
		if err != nil {
			return nil, err
		}
		all = append(all, taken)
	}
	return all, nil
}

func (s *store) snapshot(name, id string) (*data, error) {
	if v := s.volumes[name]; v != nil {
		if d, ok := v.snapshots[id]; ok {
			return d, nil
		}
	}
	return nil, volume.ErrNoSnapshot
}

// put gives a volume a snapshot.
func (s *store) put(name, id string, d *data) error {
	if _, err := s.snapshot(name, id); err == nil {
		return nil
	}
	if err := s.on.write(); err != nil {
		return err
	}
	s.at(name).snapshots[id] = d
	return nil
}

func (s *store) Clone(_ context.Context, name, from, id string) error {
	d, err := s.snapshot(from, id)
	if err != nil {
		return err
	}
	return s.put(name, id, d)
}

func (s *store) Restore(ctx context.Context, name, id string) error {
	d, err := s.snapshot(name, id)
	if err == nil {
		err = s.Retire(ctx, name)
	}
	if err == nil {
		s.at(name).files, s.at(name).hasFiles = d, true
	}
	return err
}

func (s *store) Retire(_ context.Context, name string) error {
	if err := s.on.write(); err != nil {
		return err
	}
	if v := s.volumes[name]; v != nil && v.hasFiles {
		gone := v.files
		v.files, v.hasFiles, v.size = nil, false, 0
		s.tidy(name)
		s.on.checkUnmounted(name)
		s.on.checkDeletion(name, gone)
	}
	return nil
}

func (s *store) Forget(_ context.Context, name, id string) error {
	if err := s.on.write(); err != nil {
		return err
	}
	if gone, err := s.snapshot(name, id); err == nil {
		delete(s.volumes[name].snapshots, id)
		s.tidy(name)
		s.on.checkDeletion(name, gone)
	}
	return nil
}

func (s *store) Remove(_ context.Context, name string) error {
	if err := s.on.write(); err != nil {
		return err
	}
	if v := s.volumes[name]; v != nil {
		delete(s.volumes, name)
		s.on.checkUnmounted(name)
		s.on.checkDeletion(name, v.files)
		for _, gone := range v.snapshots {
			s.on.checkDeletion(name, gone)
		}
	}
	return nil
}

// holds tells whether the store has all of some data, under any name.
func (s *store) holds(d *data) bool {
	for _, v := range s.volumes {
		if v.holds(d) {
			return true
		}
	}
	return false
}

func (v *stored) holds(d *data) bool {
	if v == nil {
		return false
	}
	for _, snapshot := range v.snapshots {
		if snapshot.has(d) {
			return true
		}
	}
	return v.files.has(d)
}
