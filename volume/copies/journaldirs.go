package copies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/journal"
)

// journalDirs chooses the directory for a group's journal on a mirror. The journal goes into the pool that holds the group's
// replicas. It goes into the default pool if the replicas are in several pools, or while a replica moves between pools.
type journalDirs struct {
	cfg    *Config
	moving sync.Map // the names of volumes that are about to change their pool
}

func (d *journalDirs) ofDefaultPool() string { return filepath.Join(d.cfg.Dir, journal.Dir) }

// ofPool returns the directory in the pool that has a volume; "": that pool cannot be used.
func (d *journalDirs) ofPool(name string) string {
	if d.cfg.Pools == nil || d.cfg.Pools.Of(name) == volume.DefaultPool {
		return d.ofDefaultPool()
	}
	return d.cfg.Pools.JournalDirs()[d.cfg.Pools.Of(name)]
}

// ofGroup returns the directory for a session.
func (d *journalDirs) ofGroup(volumes []string) string {
	dir := d.ofPool(volumes[0])
	for _, name := range volumes {
		if _, moves := d.moving.Load(name); moves || dir == "" || d.ofPool(name) != dir {
			return d.ofDefaultPool()
		}
	}
	return dir
}

// room implements [journal.Space].
func (d *journalDirs) room(dir string) (int64, error) {
	switch {
	case dir != d.ofDefaultPool():
		return d.cfg.Pools.JournalRoom(dir)
	case d.cfg.JournalRoom == nil:
		return math.MaxInt64, nil
	}
	return d.cfg.JournalRoom(dir)
}

// attach gives a store the directories of the usable pools, and ends the sessions that belong in another directory by now.
func (d *journalDirs) attach(store *journal.Store) error {
	err := store.Attach(d.ofDefaultPool())
	var ofPools []string
	if d.cfg.Pools != nil {
		ofPools = slices.Collect(maps.Values(d.cfg.Pools.JournalDirs()))
	}
	store.Retain(append(ofPools, d.ofDefaultPool()))
	for _, dir := range slices.DeleteFunc(ofPools, store.Attached) {
		if _, missing := d.room(dir); missing == nil { // else the directory would seem empty; the pool reports its fault itself
			err = errors.Join(err, store.Attach(dir))
		}
	}
	store.Interrupt(func(dir string, volumes []string) bool { return dir != d.ofGroup(volumes) })
	return err
}

// read reports whether a store has read all directories that may have changes of a volume.
func (d *journalDirs) read(store *journal.Store, name string) bool {
	return store.Attached(d.ofDefaultPool()) && store.Attached(d.ofPool(name))
}

// ReleaseJournal redirects a replica's journal to the default pool until done is called, so that the replica can move to
// another pool. It waits until a snapshot from the primary has made the journal files in the replica's pool obsolete.
func (c *Copier) ReleaseJournal(ctx context.Context, name string) (done func(), err error) {
	const patience = time.Minute
	dirs, store := &c.mirrored.dirs, c.mirrored.store
	done = func() { dirs.moving.Delete(name); c.Changed() }
	dirs.moving.Store(name, true)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for dir := dirs.ofPool(name); dir != dirs.ofDefaultPool() && (!store.Attached(dir) || store.Needs(dir, name)); {
		c.Changed() // only a plan trims the store, and the new session of an idle volume causes none
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			done()
			return nil, fmt.Errorf("its journal is still in that pool, because its primary sends no snapshot: %w", ctx.Err())
		}
	}
	return done, nil
}
