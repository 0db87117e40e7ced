package plain

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// frozen is how long processes are frozen at most. It is less than probes allow, with their defaults.
const frozen = 5 * time.Second

// spared is for how long a pod is not frozen again for what took too long.
const spared = time.Hour

var errLong = fmt.Errorf("its pod would be frozen for more than %s while changed files are copied: "+
	"it is copied when the pod stops", frozen)

// The copies that are made beside a volume's files for a snapshot.
const (
	earlyCopy = "early" + shelf.Half // while pods write
	finalCopy = "final" + shelf.Half // while they are frozen; it becomes the snapshot
)

// Snapshot implements volume.Snapshotter.
func (s *Store) Snapshot(ctx context.Context, name string) (volume.Snapshot, error) {
	all, err := s.SnapshotAll(ctx, []string{name})
	if err != nil {
		return volume.Snapshot{}, err
	}
	return all[0], nil
}

// SnapshotAll implements volume.GroupSnapshotter. If any of the volumes has changed, the pods of all are frozen.
func (s *Store) SnapshotAll(ctx context.Context, names []string) ([]volume.Snapshot, error) {
	distinct := slices.Compact(slices.Sorted(slices.Values(names)))
	var group []*member
	for _, name := range distinct {
		m, err := s.member(name)
		if err != nil {
			return nil, err
		}
		group = append(group, m)
	}
	if err := s.snapshot(ctx, distinct, group); err != nil {
		return nil, fmt.Errorf("take a snapshot of volume %s: %w", strings.Join(distinct, " and "), err)
	}
	all := make([]volume.Snapshot, len(names))
	for i, name := range names {
		all[i] = group[slices.Index(distinct, name)].newest
	}
	return all, nil
}

// member is a volume of which a snapshot is being taken.
type member struct {
	dir, path string // of the volume, and of its files
	newest    volume.Snapshot
	changed   bool // since newest

	last, early, final copied
}

func (s *Store) member(name string) (m *member, err error) {
	m = &member{}
	if m.path, err = s.Path(name); err != nil {
		return nil, err
	}
	m.dir = filepath.Dir(m.path)
	if m.newest, err = s.Newest(name); err != nil {
		return nil, err
	}
	if m.last, err = agreed(m.dir); err != nil {
		return nil, fmt.Errorf("read what the last snapshot of volume %s has: %w", name, err)
	}
	return m, nil
}

// look finds out whether the files have changed.
func (m *member) look() error {
	if m.changed = m.changed || m.last.Snapshot == "" || m.last.Snapshot != m.newest.ID; m.changed {
		return nil
	}
	now, err := stampsOf(m.path)
	m.changed = !maps.Equal(now, m.last.Stamps)
	return err
}

// copy captures the files under a name, if they have changed.
func (m *member) copy(ctx context.Context, name string) (c copied, err error) {
	if m.changed {
		c.Snapshot = name
		c.Stamps, err = capture(ctx, m.path, filepath.Join(m.dir, name), m.early, m.last)
	}
	return c, err
}

// publish makes the final copy the newest snapshot.
func (m *member) publish(moment time.Time) error {
	if !m.changed {
		return nil
	}
	m.newest = volume.NewSnapshot(moment, m.newest)
	path := filepath.Join(m.dir, m.newest.ID)
	if err := os.Rename(filepath.Join(m.dir, finalCopy), path+shelf.Half); err != nil {
		return err
	}
	if err := appear(path); err != nil {
		return errors.Join(err, os.RemoveAll(path+shelf.Half))
	}
	return agree(m.dir, copied{m.newest.ID, m.final.Stamps})
}

func (m *member) tidy() error {
	return errors.Join(os.RemoveAll(filepath.Join(m.dir, earlyCopy)), os.RemoveAll(filepath.Join(m.dir, finalCopy)))
}

// each ends at the first error.
func each(group []*member, do func(*member) error) error {
	for _, m := range group {
		if err := do(m); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) snapshot(ctx context.Context, names []string, group []*member) (err error) {
	err = each(group, (*member).look)
	if err != nil || !slices.ContainsFunc(group, func(m *member) bool { return m.changed }) {
		return err
	}
	if err := s.spare(ctx, names); err != nil {
		return err
	}
	defer func() {
		for _, m := range group {
			err = errors.Join(err, m.tidy())
		}
	}()
	err = each(group, func(m *member) (err error) { m.early, err = m.copy(ctx, earlyCopy); return err })
	if err == nil {
		err = settle(string(s.Shelf)) // then little is left to do while they are frozen
	}
	if err != nil {
		return err
	}
	var moment time.Time
	err = s.still(ctx, names, func(ctx context.Context) error {
		moment = time.Now()
		if err := errors.Join(settle(string(s.Shelf)), each(group, (*member).look)); err != nil {
			return err
		}
		return each(group, func(m *member) (err error) { m.final, err = m.copy(ctx, finalCopy); return err })
	})
	if err != nil {
		return err
	}
	return each(group, func(m *member) error { return m.publish(moment) })
}

// still calls do while no pod writes to the volumes.
func (s *Store) still(ctx context.Context, names []string, do func(context.Context) error) error {
	err := shelf.Frozen(ctx, s.cfg.Freeze, names, func(any bool) error {
		ctx := ctx
		if any {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, frozen, errLong)
			defer cancel()
		}
		if err := do(ctx); err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		return nil
	})
	if errors.Is(err, errLong) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, name := range names {
			s.spared[name] = time.Now().Add(spared)
		}
	}
	return err
}

// spare is errLong if a snapshot took too long lately, and pods use the volumes still.
func (s *Store) spare(ctx context.Context, names []string) error {
	s.mu.Lock()
	lately := slices.ContainsFunc(names, func(name string) bool { return time.Now().Before(s.spared[name]) })
	s.mu.Unlock()
	if !lately {
		return nil
	}
	return shelf.Frozen(ctx, s.cfg.Freeze, names, func(any bool) error {
		if any {
			return errLong
		}
		return nil
	})
}

// settle makes sure that whatever changes from now on gets another stamp, also through memory that is mapped.
func settle(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return err
	}
	time.Sleep(tick + time.Millisecond)
	return nil
}
