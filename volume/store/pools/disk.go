package pools

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	probe "github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/freezeorder"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
)

const (
	markerFile = ".rookery-pool"
	checkEvery = 2 * time.Second
	// silentAfter is how long a disk may be silent without an excuse, such as spinning up.
	silentAfter = 30 * time.Second
	// scratch is the volume into which a move copies snapshots. Package copies knows such names as a reader's.
	scratch = "read-moving"
)

// marker says of which pool a directory is.
type marker struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

var errSilent = errors.New("its disk does not answer")

// awayError is a [volume.ErrPoolAway].
type awayError struct {
	pool  string
	cause error
}

func (e awayError) Error() string        { return fmt.Sprintf("pool %s cannot be used: %v", e.pool, e.cause) }
func (e awayError) Is(target error) bool { return target == volume.ErrPoolAway }

// disk is one pool.
type disk struct {
	cfg           Config
	name, dir, id string // the default pool has no id; see [disk.checkDefault]
	local         *directory.Store
	watched       sync.Once
	checked       chan struct{} // is closed when fault is first known
	removed       chan struct{}

	describing  sync.Mutex            // held while the table of contents is written or deleted
	undescribed atomic.Pointer[error] // of the last attempt to write it

	opening sync.Mutex  // held while the store is opened or closed
	unwatch func()      // ends [freezeorder.Keep] for the store that is open; guarded by opening
	refused atomic.Bool // the last attempt to open the store has found it read-only
	mu      sync.Mutex
	store   Store // nil: it is not open
	fault   error
	outage  outage
	anchor  error // of the last attempt to renew it
}

func newDisk(cfg Config, name string, e entry) *disk {
	return &disk{
		cfg: cfg, name: name, dir: e.Dir, id: e.ID, local: directory.New(filepath.Join(e.Dir, "local")),
		checked: make(chan struct{}), removed: make(chan struct{}),
	}
}

func (d *disk) replicatedDir() string { return filepath.Join(d.dir, "replicated") }

// top is where the image is mounted, or else would be beside it.
func (d *disk) top() string { return btrfs.Top(d.replicatedDir()) }

func (d *disk) readMarker() (m marker, err error) {
	data, err := os.ReadFile(filepath.Join(d.dir, markerFile))
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	return m, err
}

// identify is an error unless the directory has this pool's marker.
func (d *disk) identify() error {
	switch m, err := d.readMarker(); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("its disk is not mounted: there is no %s", filepath.Join(d.dir, markerFile))
	case err != nil:
		return fmt.Errorf("read its marker: %w", err)
	case m.ID != d.id: // not its name, which lags behind a renaming
		return fmt.Errorf("another disk is mounted for %s, with another pool called %s", d.dir, m.Name)
	}
	return nil
}

// claim writes the marker into a new directory, or takes the identity of an earlier pool and names its volumes.
func (d *disk) claim() (found []string, err error) {
	switch m, err := d.readMarker(); {
	case err == nil && m.Name == d.name && m.ID != "":
		d.id = m.ID
		found, err = d.volumes()
		return found, errors.Join(err, d.release(unix.MNT_DETACH))
	case err == nil:
		return nil, fmt.Errorf("%s has a pool called %s: add it under that name, or use another directory", d.dir, m.Name)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read the marker in %s: %w", d.dir, err)
	}
	for _, name := range []string{"local", "replicated"} {
		if _, err := os.Lstat(filepath.Join(d.dir, name)); err == nil {
			return nil, fmt.Errorf("%s exists, and a pool needs that name: use an empty directory", filepath.Join(d.dir, name))
		}
	}
	return nil, d.writeMarker()
}

func (d *disk) writeMarker() error {
	data, err := json.Marshal(marker{d.name, d.id})
	if err != nil {
		return err
	}
	return durable.Replace(filepath.Join(d.dir, markerFile), data)
}

// volumes names all that the stores have.
func (d *disk) volumes() ([]string, error) {
	store, err := d.open(false)
	if err != nil {
		return nil, err
	}
	names, err := d.local.List()
	if err != nil || store == nil {
		return names, err
	}
	more, err := store.List()
	withdrawn, unread := d.withdrawn()
	return slices.Concat(names, more, withdrawn), errors.Join(err, unread)
}

// has tells whether there may be data of a volume here.
func (d *disk) has(name string) bool {
	if _, err := d.local.Path(name); !errors.Is(err, volume.ErrMissing) {
		return true
	}
	store := d.opened()
	if store == nil {
		return false
	}
	_, unfound := store.Path(name)
	all, err := store.Snapshots(name)
	return !errors.Is(unfound, volume.ErrMissing) || err != nil || len(all) > 0 || d.hasWithdrawn(name)
}

func (d *disk) opened() Store {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.store
}

// open returns the store of replicated volumes; nil: there has never been one, and none is to be made.
func (d *disk) open(create bool) (Store, error) {
	if store := d.opened(); store != nil {
		return store, nil
	}
	d.opening.Lock()
	defer d.opening.Unlock()
	select {
	case <-d.removed: // or renamed, and then another disk has its store
		return nil, noPool(d.name)
	default:
	}
	_, err := os.Stat(d.replicatedDir())
	isNew := errors.Is(err, fs.ErrNotExist)
	if store := d.opened(); store != nil || isNew && !create {
		return store, nil
	}
	store, err := d.cfg.Open(d.replicatedDir())
	if d.refused.Store(errors.Is(err, unix.EROFS)); err != nil {
		if isNew && d.id != "" { // its empty directories would be taken for a damaged store; others cannot go so
			_, _ = os.Remove(btrfs.Inside(d.replicatedDir())), os.Remove(d.replicatedDir())
		}
		return nil, err
	}
	if err := store.Remove(context.Background(), scratch); err != nil {
		d.cfg.Log.Warn("what an interrupted move has copied is not deleted", "pool", d.name, "err", err)
	}
	d.unwatch = freezeorder.Keep(d.top(), d.noteAnchor)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.store = store
	return store, nil
}

func (d *disk) noteAnchor(err error) {
	d.mu.Lock()
	was := d.anchor
	d.anchor = err
	d.mu.Unlock()
	if err != nil && was == nil {
		d.cfg.Log.Error("a hypervisor's backup may hang this machine: turn off its freezing of file systems", "pool", d.name, "err", err)
	}
}

// anchorFault is [inventory.Pool.AnchorFault].
func (d *disk) anchorFault() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.anchor == nil || d.store == nil {
		return ""
	}
	return d.anchor.Error()
}

// shut closes the store.
func (d *disk) shut() error {
	d.opening.Lock()
	defer d.opening.Unlock()
	d.mu.Lock()
	closer := engine.Of(d.store).Closer
	d.store = nil
	d.mu.Unlock()
	if d.unwatch != nil {
		d.unwatch()
		d.unwatch = nil
	}
	if closer != nil {
		return closer.Close()
	}
	return nil
}

// erase deletes the stores, which are empty.
func (d *disk) erase() error {
	if err := errors.Join(d.usable(), d.release(0)); err != nil {
		return err
	}
	d.opening.Lock()
	defer d.opening.Unlock()
	if d.opened() != nil {
		return errors.New("its store was opened again meanwhile")
	}
	return errors.Join(os.RemoveAll(d.replicatedDir()), os.RemoveAll(filepath.Join(d.dir, "local")))
}

// failure is the fault that was last found.
func (d *disk) failure() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == nil {
		return nil
	}
	return awayError{d.name, d.fault}
}

// await is failure after the first check. Before that, a pool is neither usable nor away.
func (d *disk) await() error {
	select {
	case <-d.checked:
		return d.failure()
	case <-time.After(2 * silentAfter):
		return fmt.Errorf("pool %s has not been checked yet", d.name)
	}
}

// usable is asked before each use of the pool: its disk may have been unmounted since the last check.
func (d *disk) usable() error {
	if d.id == "" {
		return d.failure()
	}
	if err := d.await(); err != nil {
		return err
	}
	if err := d.identify(); err != nil {
		d.setFault(err)
		return awayError{d.name, err}
	}
	return nil
}

func (d *disk) setFault(fault error) {
	d.mu.Lock()
	was := d.fault
	if d.fault = fault; fault == nil {
		d.outage.lasts = false
	}
	select {
	case <-d.checked:
	default:
		close(d.checked)
	}
	d.mu.Unlock()
	switch {
	case (was == nil) == (fault == nil):
		return
	case fault == nil:
		d.cfg.Log.Info("a pool can be used again", "pool", d.name)
	default:
		d.cfg.Log.Error("a pool cannot be used", "pool", d.name, "err", fault)
	}
	d.cfg.Changed()
}

// watch checks the disk until ctx ends or the pool is removed. A check that hangs in the kernel is left behind.
func (d *disk) watch(ctx context.Context) {
	writable := probe.Probe("the pool", func() []probe.Place {
		return []probe.Place{{Path: filepath.Join(d.dir, markerFile)}, {Path: d.top()}}
	})
	silent, next, result := time.NewTimer(silentAfter), time.After(0), make(chan error, 1)
	defer silent.Stop()
	for answered := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-d.removed:
			return
		case <-silent.C:
			if time.Since(answered) < fitness.Grace && writable.Excuse() != "" {
				silent.Reset(checkEvery)
			} else if d.id != "" {
				d.setFault(errSilent)
			}
		case <-next:
			go func() { result <- d.check(writable) }()
		case err := <-result:
			if next = time.After(tick.Next(checkEvery)); !errors.Is(err, errSilent) {
				answered = time.Now()
				silent.Reset(silentAfter)
				d.setFault(err)
			}
		}
	}
}

// check opens the store of a disk that works, and releases that of one that does not. It writes nothing.
func (d *disk) check(writable fitness.Probe) error {
	if d.id == "" {
		return d.checkDefault()
	}
	err := d.identify()
	if err == nil {
		switch found := writable.Check(); {
		case found == writable.Hangs:
			return errSilent
		case found.Cause != "" && d.imageReadOnly():
			err = d.beginOutage()
		case found.Cause != "":
			err = errors.New(found.Cause)
		}
	}
	if store := d.opened(); err == nil && store != nil {
		if _, unfound := store.Path(scratch); !errors.Is(unfound, volume.ErrMissing) {
			err = unfound // its image was unmounted
		}
	}
	if err != nil {
		return d.fail(err)
	}
	return d.reopen()
}

// fail takes the pool out of use, and returns the fault.
func (d *disk) fail(fault error) error {
	d.setFault(fault) // first: a pool without a store would seem empty
	if err := d.release(unix.MNT_DETACH); err != nil {
		d.cfg.Log.Debug("a pool that has failed stays mounted", "pool", d.name, "err", err)
	}
	return fault
}
