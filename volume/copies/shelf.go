package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// shelf is the ledger and the store, which are opened when they are first needed.
type shelf struct {
	cfg     *Config
	opening sync.Mutex // held while the store is opened

	mu      sync.Mutex
	entries *ledger.Ledger
	store   volume.Snapshotter
	listed  time.Time // when the stores were last asked for all that they have
	changes int       // calls of invalidate
}

func (s *shelf) ledger() (l *ledger.Ledger, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == nil {
		s.entries, err = ledger.Open(s.cfg.Ledger)
	}
	return s.entries, err
}

// flushEvery is how far the saved ledger may lag: 30 rounds, beside which one write is no wear.
const flushEvery = 5 * time.Minute

// flush calls [ledger.Ledger.Flush] now and then, and when ctx ends.
func (s *shelf) flush(ctx context.Context) {
	for last := false; !last; {
		backoff.Sleep(ctx, flushEvery)
		last = ctx.Err() != nil
		if book, err := s.ledger(); err == nil { // else each plan says so
			if err := book.Flush(last); err != nil {
				s.cfg.Log.Warn("the newest heads of volumes are known only by their snapshots", "err", err)
			}
		}
	}
}

// opened is the store; nil: it is not open.
func (s *shelf) opened() volume.Snapshotter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store
}

// Disk is the store; it is opened when it is first needed.
func (c *Copier) Disk() (volume.Snapshotter, error) {
	d, err := c.disk()
	return d.Store, err
}

// Opened is the store if it is open, else nil; unlike [Copier.Disk] it never makes one. walks: to say how full a
// volume of the default pool is, it looks at every file.
func (c *Copier) Opened() (store volume.Store, walks bool) {
	return c.shelf.opened(), c.shelf.engine("").Walks
}

// engine is that of the pool which has a volume; the zero value while the store is not open.
func (s *shelf) engine(name string) engine.Engine { return engine.SetOf(s.opened()).Engine(name) }

func (c *Copier) disk() (d ledger.Disk, err error) {
	c.shelf.opening.Lock()
	defer c.shelf.opening.Unlock()
	d.Store = c.shelf.opened()
	if d.Ledger, err = c.shelf.ledger(); d.Store != nil {
		return d, err
	}
	if err == nil {
		d.Store, err = c.shelf.open(d.Ledger)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.state.broken = err
		return ledger.Disk{}, err
	}
	c.state.every = engine.SetOf(d.Store).Engine("").Every
	c.shelf.mu.Lock()
	defer c.shelf.mu.Unlock()
	c.shelf.store, c.shelf.listed = d.Store, time.Time{}
	return d, nil
}

// open opens the store, and takes over what is in it.
func (s *shelf) open(l *ledger.Ledger) (volume.Snapshotter, error) {
	store, err := s.cfg.Store()
	if err != nil {
		return nil, err
	}
	ctx := context.Background()
	names, err := store.List()
	for _, name := range names {
		if strings.HasPrefix(name, readPrefix) { // its reader has ended with the process before
			err = errors.Join(err, store.Remove(ctx, name))
		}
	}
	if err == nil {
		err = ledger.Disk{Store: store, Ledger: l}.Adopt(ctx, filepath.Join(s.cfg.Dir, "aside.json"))
	}
	if closer := engine.Of(store).Closer; closer != nil && err != nil {
		err = errors.Join(err, closer.Close())
	}
	return store, err
}

// look is when the disk was asked what it has of a volume.
type look struct {
	version string // of its record then
	stale   bool   // it has to be asked again, and could not be
}

// relist is how often the disk is asked for all that it has: somebody may have deleted something.
const relist = 5 * time.Minute

// scan asks the disk for what may have changed without this copier: of volumes whose record is another one, and now and then of all.
func (c *Copier) scan(all records) error {
	var errs []error
	if c.shelf.opened() == nil && c.cfg.Used() { // perhaps with files of a volume that has gone on elsewhere
		_, err := c.disk()
		errs = append(errs, err)
	}
	open := c.shelf.opened() != nil
	names, err := c.shelf.list()
	defer c.dropParts(slices.Clone(names), all) // once it is known what else they have
	c.mu.Lock()
	if names != nil {
		for name := range c.state.local {
			names = append(names, name)
		}
	}
	for name, s := range all.byName {
		if seen, ok := c.state.looked[name]; !ok || seen.stale || seen.version != s.Version {
			names = append(names, name)
		}
	}
	c.mu.Unlock()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		errs = append(errs, c.rescan(name, all.byName[name]))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.state.broken = err
	} else if open || !c.cfg.Used() {
		c.state.broken = nil
	}
	for name := range c.state.looked {
		if all.byName[name] == nil {
			delete(c.state.looked, name)
		}
	}
	return errors.Join(append(errs, err)...)
}

// invalidate has the next list ask the stores.
func (s *shelf) invalidate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes++
	s.listed = time.Time{}
}

// list names all that the stores have, if it is time for that; nil: it is not.
func (s *shelf) list() (names []string, err error) {
	s.mu.Lock()
	store, changes, due := s.store, s.changes, time.Since(s.listed) > relist
	s.mu.Unlock()
	if !due {
		return nil, nil
	}
	names = []string{}
	for _, kind := range []volume.Store{store, s.cfg.Local} {
		if kind == nil {
			continue
		}
		some, err := kind.List()
		if err != nil {
			return nil, err
		}
		names = append(names, some...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == store && s.changes == changes {
		s.listed = time.Now()
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, readPrefix) }), nil
}

// rescan asks the disk for a volume, unless somebody is at it.
func (c *Copier) rescan(name string, s *stored) (err error) {
	slots := diskSlots(name)
	c.mu.Lock()
	if c.shelf.away(name) != nil { // also while an action hangs on its disk: the lease of all pods must not wait for that
		defer c.mu.Unlock()
		delete(c.state.local, name)
		c.state.unplugged[name] = true
		c.state.looked[name] = look{} // it is looked at again with each plan
		return nil
	}
	free := c.work.take(slots)
	c.mu.Unlock()
	if free {
		err = c.refresh(name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if free {
		c.work.give(slots)
	}
	if s != nil {
		c.state.looked[name] = look{version: s.Version, stale: !free && c.work.moving != name || err != nil}
	}
	return err
}

// refresh notes what the disk has of volumes, which the caller holds.
func (c *Copier) refresh(names ...string) error {
	found, away := make([]lifecycle.Local, len(names)), make([]bool, len(names))
	for i, name := range names {
		var err error
		if found[i], err = c.shelf.find(name); errors.Is(err, volume.ErrPoolAway) {
			found[i], away[i] = lifecycle.Local{}, true
		} else if found[i].Pool = c.shelf.poolOf(name); err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.state.looked[name] = look{stale: true}
			return fmt.Errorf("look at volume %s: %w", name, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, name := range names {
		l, returned := found[i], time.Duration(0)
		if l.Head.Snapshot == "" {
			l.Head.Snapshot = uncommittedHead(c.state.records.byName[name], l.Snapshots)
		}
		if away[i] {
			c.state.unplugged[name] = true
		} else if c.state.unplugged[name] { // the disk may be an older image of itself, as at the start of the process
			returned = c.now()
			delete(c.state.unplugged, name)
			delete(c.state.memory, name)
			delete(c.state.local, name)
		}
		if _, known := c.state.local[name]; !known && len(l.Snapshots) > 0 && c.state.memory[name] == nil {
			mem := c.state.memory.Of(name)
			mem.Began, mem.Found = l.Snapshots[len(l.Snapshots)-1], returned
		}
		// They are missed also if the volume has gone on elsewhere meanwhile.
		if s := c.state.records.byName[name]; l.Writable && !l.Files && s != nil && s.Epoch().Number <= l.Head.Epoch+1 {
			c.state.lost[s.Claim] = cmp.Or(c.state.lost[s.Claim], c.now())
		}
		if delete(c.state.local, name); exists(l) {
			c.state.local[name] = l
		}
	}
	return nil
}

// uncommittedHead is the head of a restore point that the ledger does not name: a peer of a version without commits
// has had it cloned here, or its seed was cut off. Any other snapshot is only the base of a transfer.
func uncommittedHead(s *stored, snapshots []string) string {
	switch {
	case s == nil || !s.Frozen || len(snapshots) == 0:
	case !s.Made && s.Source.Name != "":
		return snapshots[len(snapshots)-1]
	case slices.Contains(snapshots, s.Epoch().From.Snapshot):
		return s.Epoch().From.Snapshot
	}
	return ""
}

func exists(l lifecycle.Local) bool { return l.Files || len(l.Snapshots) > 0 }

// find is what the stores have of a volume.
func (s *shelf) find(name string) (l lifecycle.Local, err error) {
	book, err := s.ledger()
	if err != nil || volume.ValidName(name) != nil { // no store has such a name
		return l, err
	}
	if s.cfg.Local != nil {
		if _, err := s.cfg.Local.Path(name); !errors.Is(err, volume.ErrMissing) {
			l = lifecycle.Local{Entry: book.Content().Entries[name], Files: true}
			l.About.Local = true
			return l, err
		}
	}
	if store := s.opened(); store != nil {
		l, err = ledger.Disk{Store: store, Ledger: book}.Look(name)
		l.Every = s.engine(name).Every
	}
	return l, err
}

func (s *shelf) snapshotPath(name, id string) (string, error) {
	if finder := s.engine(name).Finder; finder != nil {
		return finder.Find(name, id)
	}
	return "", volume.ErrNoSnapshot
}
