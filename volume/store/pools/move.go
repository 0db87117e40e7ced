package pools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// Move is that of a volume's data between two pools of this peer.
type Move struct{ Name, From, To string }

// Hold calls do while nothing else changes a volume.
type Hold func(ctx context.Context, do func() error) error

// ErrBusy is that a move has to wait, and has changed nothing.
var ErrBusy = errors.New("the volume is in use")

// busyFor is how long a move waits for a reader or a transfer: longer than an increment takes.
const busyFor = 20 * time.Second

// Use keeps the files of a volume where they are until done is called. It fails while they are being moved.
func (s *Set) Use(name string) (done func(), err error) { return s.readers.enter(name) }

// Pending are the moves that are due. asking are the PersistentVolumes that ask for another pool than the default one.
func (s *Set) Pending(asking []string) (all []Move) {
	x := s.current()
	names := slices.Concat(asking, slices.Collect(maps.Keys(x.Homes)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		from := x.home(name)
		to := x.Pools[from].Successor
		if pool, must := s.cfg.Wanted(name); must && s.disk(pool) != nil && x.Pools[pool].Successor == "" {
			to = pool
		}
		switch d := s.home(name); {
		case to == "" || to == from || d.hasWithdrawn(name):
		case d.id == "" && !d.has(name):
		case strings.HasPrefix(name, "read-") && (d.failure() != nil || d.has(name)): // its reader deletes it
		default:
			all = append(all, Move{name, from, to})
		}
	}
	return all
}

// Unsettled tells whether a pool is being emptied.
func (s *Set) Unsettled() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.current().Pools)), func(e entry) bool { return e.Successor != "" })
}

// Removing tells whether a pool is being emptied for its removal.
func (s *Set) Removing(pool string) bool { return s.current().Pools[pool].Successor != "" }

// HasFiles tells whether this peer may have files of a volume, and not only snapshots.
func (s *Set) HasFiles(name string) bool {
	d := s.home(name)
	_, err := d.local.Path(name)
	if store := d.opened(); store != nil && errors.Is(err, volume.ErrMissing) {
		_, err = store.Path(name)
	}
	return !errors.Is(err, volume.ErrMissing)
}

// Tidy deletes what moves have left behind, and removes the pools that have been emptied. Only one of Tidy and
// a [Moving] may run at a time.
func (s *Set) Tidy(ctx context.Context) (failed map[string]error) {
	failed = map[string]error{}
	for name, pool := range s.current().Strays {
		if err := s.dropStray(ctx, name); err != nil && !errors.Is(err, volume.ErrPoolAway) {
			failed[pool] = err
		}
	}
	for _, d := range s.all()[1:] {
		if err := s.dissolve(d); err != nil {
			failed[d.name] = err
		}
	}
	return failed
}

// dropStray deletes the copy of a volume that does not count, if there is one.
func (s *Set) dropStray(ctx context.Context, name string) error {
	d := s.disk(s.current().Strays[name])
	if d == nil {
		return nil
	}
	if d != s.home(name) { // else it was deleted, and has been placed there since
		err := d.usable()
		var store Store
		if err == nil {
			store, err = d.open(false)
		}
		if store != nil {
			err = store.Remove(ctx, name)
		}
		if err == nil {
			err = errors.Join(d.local.Remove(ctx, name), syncDisk(d.dir))
		}
		if err != nil {
			return fmt.Errorf("delete the second copy of %s from pool %s: %w", name, d.name, err)
		}
	}
	return s.change(func(x index) error { delete(x.Strays, name); return nil })
}

// Moving has the steps that move a volume with its snapshots. The source is not changed before the index names the
// target, so a move can be cut off anywhere.
type Moving struct {
	set  *Set
	copy copier
	hold Hold
}

// Begin checks a move that gives its volume a size. The caller takes the steps in their order, and always releases.
func (s *Set) Begin(ctx context.Context, m Move, size int64, hold Hold) (*Moving, error) {
	from := s.home(m.Name)
	to, err := s.accepting(m.To)
	if err == nil {
		err = errors.Join(from.usable(), s.dropStray(ctx, m.Name))
	}
	if err == nil {
		_, err = from.open(false)
	}
	_, notLocal := from.local.Path(m.Name)
	switch {
	case err != nil:
		return nil, err
	case from == to:
		return nil, fmt.Errorf("%w: it has just been moved", ErrBusy)
	case notLocal == nil && !s.readers.idle(ctx, m.Name, time.Second): // the mounts of a replicated one yield later
		return nil, fmt.Errorf("%w: it is being read or is mounted", ErrBusy)
	}
	return &Moving{s, copier{name: m.Name, size: size, from: from, to: to}, hold}, nil
}

// CopyAhead copies most of a replicated volume while its pods run.
func (m *Moving) CopyAhead(ctx context.Context) error { return m.copy.prepare(ctx, m.hold) }

// Reserve lets no further pod get the files until the release.
func (m *Moving) Reserve(ctx context.Context) error {
	s, name := m.set, m.copy.name
	if s.readers.close(name); !s.readers.idle(ctx, name, busyFor) || !s.writers.idle(ctx, name, busyFor) {
		return errors.New("the volume is being read, or copied from or to another peer")
	}
	return nil
}

// Commit is for when the pods have ended.
func (m *Moving) Commit(ctx context.Context) error {
	return m.hold(ctx, func() error {
		s, name := m.set, m.copy.name
		s.writers.close(name)
		defer s.writers.close("")
		if !s.writers.idle(ctx, name, busyFor) {
			return errors.New("the volume is being copied from or to another peer")
		}
		return s.switchOver(ctx, &m.copy)
	})
}

// Release lets pods have the files again, wherever they are.
func (m *Moving) Release(ctx context.Context) error {
	m.set.readers.close("")
	return m.copy.tidy(ctx)
}

// switchOver completes the copy, and makes it the volume. Nothing else uses that.
func (s *Set) switchOver(ctx context.Context, c *copier) error {
	if err := s.change(func(x index) error { x.Strays[c.name] = c.to.name; return nil }); err != nil {
		return err
	}
	if err := errors.Join(c.from.usable(), c.to.usable()); err != nil {
		return err
	}
	if err := c.complete(ctx); err != nil {
		return err
	}
	if err := errors.Join(contents.Unmark(c.to.dir), syncDisk(c.to.dir), c.from.usable(), c.to.usable()); err != nil {
		return err
	}
	return s.change(func(x index) error {
		for _, d := range []*disk{c.from, c.to} {
			if x.Pools[d.name].ID != d.id { // it was given up or renamed meanwhile
				return noPool(d.name)
			}
		}
		x.Homes[c.name], x.Strays[c.name] = c.to.name, c.from.name
		return nil
	})
}

// syncDisk makes all durable that was written to the file system of a directory.
func syncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
