package pools

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
)

// Offline finds replicated volumes in all pools of a peer whose daemon does not run. It opens a pool when that is first
// needed. Its methods must not be called concurrently.
type Offline struct {
	Dir  string                          // of the default pool
	Open func(dir string) (Store, error) // opens the store in a directory that exists
	Log  *slog.Logger

	disks  map[string]*disk // by pool
	cloned []Store          // those that may have the volume [replayed]
}

// replayed is the name of the clone in which [Offline] replays a journal.
const replayed = readerPrefix + "journal"

// Newest returns the directory with a volume's files, or else with its replica and the time of that. dir is "" if its pool works
// and has neither. The directory is valid until the next call. The error is a [volume.ErrPoolAway] if the pool cannot be used.
func (o *Offline) Newest(ctx context.Context, name string) (dir string, taken time.Time, err error) {
	d, err := o.disk(name)
	if d == nil {
		return "", taken, err
	}
	store := d.store
	m, err := readMirror(o.Dir, d.dir)
	if err != nil {
		return "", taken, err
	}
	data := m.complete(store, look(store, name))
	if data.Changes == nil || data.Err != nil {
		return data.Dir, data.Taken, data.Err
	}
	if _, taken, err = data.Changes.Measure(ctx); err == nil {
		dir, err = o.replay(ctx, store, data)
	}
	if err != nil {
		return "", taken, fmt.Errorf("replay the journal of volume %s: %w", name, err)
	}
	return dir, taken, nil
}

// replay replays a replica's changes in a clone, so that the replica stays as the daemon expects it.
func (o *Offline) replay(ctx context.Context, store Store, data Data) (dir string, err error) {
	if !slices.Contains(o.cloned, store) {
		o.cloned = append(o.cloned, store)
	}
	if err := store.Remove(ctx, replayed); err != nil {
		return "", err
	}
	if err := store.Clone(ctx, replayed, data.Name, data.snapshot); err != nil {
		return "", err
	}
	if err := store.Restore(ctx, replayed, data.snapshot); err != nil {
		return "", err
	}
	if dir, err = store.Path(replayed); err != nil {
		return "", err
	}
	return dir, data.Changes.Replay(ctx, dir)
}

// disk returns the pool that has a volume, with its store open; nil: that pool has no store.
func (o *Offline) disk(name string) (*disk, error) {
	x, err := readIndex(o.Dir)
	if err != nil {
		return nil, err
	}
	pool := x.home(name)
	if d := o.disks[pool]; d != nil {
		return d, nil
	}
	d := newDisk(Config{Log: o.Log}, pool, entry{Dir: o.Dir})
	if pool != volume.DefaultPool {
		d = newDisk(d.cfg, pool, x.Pools[pool])
		if err := d.identify(); err != nil {
			return nil, awayError{pool, err}
		}
	}
	if _, err := os.Stat(d.replicatedDir()); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if d.store, err = o.Open(d.replicatedDir()); err != nil {
		return nil, awayError{pool, err}
	}
	if o.disks == nil {
		o.disks = map[string]*disk{}
	}
	o.disks[pool] = d
	return d, nil
}

// Dirs returns the directories of a peer's pools beside the default one, which is in dir, by their names.
func Dirs(dir string) (map[string]string, error) {
	x, err := readIndex(dir)
	all := map[string]string{}
	for name, e := range x.Pools {
		all[name] = e.Dir
	}
	return all, err
}

// Close closes and unmounts the pools that were opened.
func (o *Offline) Close() (failed error) {
	for _, store := range o.cloned {
		failed = errors.Join(failed, store.Remove(context.Background(), replayed))
	}
	for name, d := range o.disks {
		if err := d.release(0); err != nil {
			failed = errors.Join(failed, fmt.Errorf("close pool %s: %w", name, err))
		}
	}
	o.disks, o.cloned = nil, nil
	return failed
}
