package pools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
)

const (
	// reviewEvery is how often a table is compared with its disk although nothing is known to have changed.
	reviewEvery = 5 * time.Minute
	// retryEvery spares a full disk the attempts to write one.
	retryEvery = 30 * time.Second
)

// describer keeps the table of contents of one pool.
type describer struct {
	set   *Set
	disk  *disk
	basis basis     // of the last attempt
	due   time.Time // of the next one, if the basis stays the same
}

// basis is all that a table follows from, as far as that is known without the disk.
type basis struct {
	ledger contents.Ledger
	strays map[string]string
	store  Store
}

func (b basis) equal(o basis) bool {
	return b.ledger.Site == o.ledger.Site && (b.store == nil) == (o.store == nil) &&
		maps.Equal(b.ledger.Notes, o.ledger.Notes) && maps.Equal(b.strays, o.strays)
}

// run returns when ctx has ended or the pool is removed. A write that hangs in the kernel is left behind.
func (w *describer) run(ctx context.Context) {
	if w.set.cfg.Ledger == nil {
		return
	}
	done := make(chan struct{})
	go func() { defer close(done); w.follow(ctx) }()
	select {
	case <-done:
	case <-ctx.Done():
		select {
		case <-done:
		case <-time.After(closePatience):
		}
	}
}

// follow updates the table a last time when ctx ends, for what `down` has changed just before.
func (w *describer) follow(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-w.disk.removed:
			return
		case <-ctx.Done():
		case <-time.After(tick.Next(checkEvery)):
		}
		w.update()
	}
}

// update touches the disk only if the table may have changed.
func (w *describer) update() {
	ledger, known := w.set.cfg.Ledger()
	now := basis{ledger, w.set.current().Strays, w.disk.opened()}
	if !known || w.disk.failure() != nil {
		w.due = time.Time{} // the disk that returns may be an older one
		return
	}
	if now.equal(w.basis) && time.Now().Before(w.due) {
		return
	}
	err := w.write(now)
	if w.basis, w.due = now, time.Now().Add(reviewEvery); err != nil {
		w.due = time.Now().Add(retryEvery)
	}
	if before := w.disk.undescribed.Swap(&err); err != nil && (before == nil || *before == nil) {
		w.set.cfg.Log.Warn("a pool's table of contents is not written", "pool", w.disk.name, "err", err)
	}
}

// write goes through an open directory, so that nothing gets into the mount point of a disk that has just gone.
func (w *describer) write(b basis) error {
	d := w.disk
	d.describing.Lock()
	defer d.describing.Unlock()
	top, err := os.Open(d.dir)
	if d.id == "" && errors.Is(err, fs.ErrNotExist) { // there has never been a volume
		return nil
	} else if err != nil {
		return err
	}
	defer top.Close()
	held := newDisk(d.cfg, d.name, entry{Dir: beneath.Self(int(top.Fd())), ID: d.id})
	if d.id != "" && held.identify() != nil {
		return fmt.Errorf("its disk is not mounted at %s", d.dir)
	}
	if err := w.writeTo(held, b); err != nil {
		return errors.New(strings.ReplaceAll(err.Error(), held.dir, d.dir))
	}
	return nil
}

func (w *describer) writeTo(d *disk, b basis) error {
	before, err := contents.Read(d.dir)
	if errors.Is(err, contents.ErrForeign) {
		return fmt.Errorf("%w: move it away", err)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	found, err := w.list(d, b.store, before)
	if err != nil || d.id == "" && len(found) == 0 && before.Name == "" {
		return err
	}
	w.set.orphans.remember(before)
	table, now := contents.Pool{Name: d.name, Site: b.ledger.Site, Peer: b.ledger.Peer}, time.Now().UTC().Truncate(time.Second)
	for _, v := range found {
		table.Volumes = append(table.Volumes, b.ledger.Describe(v, w.set.orphans.complete(v.Name, before), now))
	}
	w.set.orphans.remember(table)
	return contents.Write(d.dir, table, d.layout())
}

// list returns the pool's volumes by name. Those of a store that is not open stay as the table has them.
func (w *describer) list(d *disk, store Store, before contents.Pool) ([]contents.Volume, error) {
	all, err := list(d.local, store)
	var found []contents.Volume
	for _, data := range all {
		if found = append(found, data.Volume); !errors.Is(data.Err, volume.ErrNoSnapshot) { // a round has just replaced it
			err = cmp.Or(err, data.Err)
		}
	}
	if store == nil {
		found = append(found, slices.DeleteFunc(slices.Clone(before.Volumes), func(v contents.Volume) bool { return v.Local })...)
	} else if _, unmounted := store.Path(scratch); err == nil && unmounted != nil && !errors.Is(unmounted, volume.ErrMissing) {
		err = unmounted // it has seemed empty
	}
	slices.SortFunc(found, func(a, b contents.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return found, err
}

func (d *disk) layout() contents.Store {
	if plain.Used(d.replicatedDir()) {
		return contents.Store{Dir: "replicated/plain"}
	}
	_, err := os.Stat(filepath.Join(d.replicatedDir(), "pool.img"))
	return contents.Store{Dir: "replicated/pool", Image: err == nil}
}

// contentsFault is [inventory.Pool.ContentsFault].
func (d *disk) contentsFault() string {
	if err := d.undescribed.Load(); err != nil && *err != nil && d.failure() == nil {
		return (*err).Error()
	}
	return ""
}

// unmark deletes the table of a pool that is removed, and then its marker.
func (d *disk) unmark() error {
	d.describing.Lock()
	defer d.describing.Unlock()
	return errors.Join(contents.Remove(d.dir), os.Remove(filepath.Join(d.dir, markerFile)))
}

// orphans has the descriptions that only a table has, so that they follow their data into another pool.
type orphans struct{ byName sync.Map }

func (o *orphans) remember(table contents.Pool) {
	for _, v := range table.Volumes {
		if v.Orphaned() && v.Claim != "" {
			o.byName.Store(v.Name, v)
		}
	}
}

// complete returns what a table says of a volume, or else what that of another pool has said.
func (o *orphans) complete(name string, table contents.Pool) contents.Volume {
	v := table.Find(name)
	if other, has := o.byName.Load(name); has && v.Claim == "" {
		return other.(contents.Volume)
	}
	return v
}
