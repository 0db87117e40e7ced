package pools

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
)

// Offline finds replicated volumes in all pools of a peer whose daemon does not run. It opens a pool when that is first
// needed. Its methods must not be called concurrently.
type Offline struct {
	Dir  string                          // of the default pool
	Open func(dir string) (Store, error) // opens the store in a directory that exists
	Log  *slog.Logger

	disks map[string]*disk // by pool
}

// Newest returns the directory with a volume's files, or else with its last snapshot and when that was taken. dir is ""
// if its pool works and has neither. The error is a [volume.ErrPoolAway] if the pool cannot be used.
func (o *Offline) Newest(name string) (dir string, taken time.Time, err error) {
	store, err := o.store(name)
	if store == nil {
		return "", taken, err
	}
	data := look(store, name)
	return data.Dir, data.Taken, data.Err
}

// store opens the store of the pool that has a volume; nil: that pool has none.
func (o *Offline) store(name string) (Store, error) {
	x, err := readIndex(o.Dir)
	if err != nil {
		return nil, err
	}
	pool := x.home(name)
	if d := o.disks[pool]; d != nil {
		return d.store, nil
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
	return d.store, nil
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
	for name, d := range o.disks {
		if err := d.release(0); err != nil {
			failed = errors.Join(failed, fmt.Errorf("close pool %s: %w", name, err))
		}
	}
	o.disks = nil
	return failed
}
