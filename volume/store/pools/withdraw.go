package pools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// Withdrawal takes the files of a replicated volume out of its pool, for a live folder that has no room for a copy of
// them. It has no state of its own. See docs/design/folders.md.
type Withdrawal struct {
	name   string
	disk   *disk
	store  Store
	files  engine.Withdrawer
	ledger string
}

// Withdrawal is that of a volume, which may have begun. The error is a [volume.ErrPoolAway] if its pool cannot be used.
func (s *Set) Withdrawal(name string) (*Withdrawal, error) {
	d := s.home(name)
	for _, other := range s.all() { // the index may have changed before that store was open
		if names, _ := other.withdrawn(); slices.Contains(names, name) { // an unreadable pool fails its own volumes
			d = other
		}
	}
	if err := d.usable(); err != nil {
		return nil, err
	}
	store, err := d.open(false)
	if err != nil {
		return nil, err
	}
	return newWithdrawal(name, d, store, s.cfg.Dir)
}

// Withdrawal is as [Set.Withdrawal].
func (o *Offline) Withdrawal(name string) (*Withdrawal, error) {
	d, err := o.disk(name)
	if err != nil {
		return nil, err
	}
	var store Store // nil without a pool
	if d != nil {
		store = d.store
	}
	return newWithdrawal(name, d, store, o.Dir)
}

func newWithdrawal(name string, d *disk, store Store, dir string) (*Withdrawal, error) {
	files := engine.Of(store).Withdrawer
	if files == nil {
		return nil, errors.New("no pool of this machine can give up its volume")
	}
	return &Withdrawal{name, d, store, files, filepath.Join(dir, "ledger.json")}, nil
}

// errWithdrawn keeps a copy from taking the room that a withdrawal frees.
var errWithdrawn = volume.UnderWay("its files on this peer are being moved into their folder")

// withdrawn names the volumes of an open store whose withdrawal has not ended.
func (d *disk) withdrawn() ([]string, error) {
	if files := d.engine().Withdrawer; files != nil {
		return files.Withdrawn()
	}
	return nil, nil
}

// checkNoneWithdrawn is an error if the pool has files that cannot be moved to another one. Only the records of the
// folders say whether their release still goes on.
func (d *disk) checkNoneWithdrawn() error {
	names, err := d.withdrawn()
	if len(names) == 0 {
		return err
	}
	table, _ := contents.Read(d.dir) // without it, the message has the name in the store
	return fmt.Errorf("it has a part of the folder %s, whose release has not ended. If `rookery status` shows that release, "+
		"wait for it. If it is of an earlier installation, get the whole folder with `rookery pools extract %s --to DIRECTORY`, "+
		"and only then delete that part: `rm -r %s`", cmp.Or(table.Find(names[0]).Path, names[0]), alias.Quote(d.dir),
		alias.Quote(filepath.Dir(d.engine().Withdrawer.WithdrawnFiles(names[0]))))
}

// hasWithdrawn is also true if that cannot be known.
func (d *disk) hasWithdrawn(name string) bool {
	files := d.engine().Withdrawer
	if files == nil {
		return false
	}
	_, err := os.Lstat(filepath.Dir(files.WithdrawnFiles(name)))
	return !errors.Is(err, fs.ErrNotExist)
}

// Slack is how much of the freed room the pool may keep, at most. It is an error unless the rest goes to the disk of a folder.
func (w *Withdrawal) Slack(folder string) (int64, error) {
	if _, err := w.store.Path(w.name); err != nil {
		return 0, fmt.Errorf("its volume is local, or not on this machine: %w", err)
	}
	mounts, unread := mountinfo.GetMounts(nil)
	dir, err := filepath.EvalSymlinks(w.disk.replicatedDir())
	if err := errors.Join(unread, err); err != nil {
		return 0, err
	}
	_, ours := diskOf(dir, mounts)
	if _, its := diskOf(filepath.Dir(folder), mounts); its != ours { // the folder itself may show its volume
		return 0, errors.New("its volume is on another disk")
	}
	return w.files.Slack()
}

// Holder is other data of the pool, which may share blocks with the volume.
type Holder struct {
	Name     string // in the store
	Snapshot string // NAMESPACE/NAME of a VolumeSnapshot, of any volume
	Kept     string // or the ID of kept data of this volume
}

// Holders are the pool's snapshots, and its kept data of the volume.
func (w *Withdrawal) Holders() (all []Holder, _ error) {
	book, unread := ledger.Open(w.ledger)
	names, err := w.store.List()
	if err := errors.Join(unread, err); err != nil {
		return nil, err
	}
	entries := book.Content().Entries
	for _, name := range names {
		if e := entries[name]; e.About.Frozen {
			all = append(all, Holder{Name: name, Snapshot: e.About.Claim})
		} else if e.Kept != nil && e.Kept.Of == w.name && name != w.name {
			all = append(all, Holder{Name: name, Kept: e.Kept.ID})
		}
	}
	return all, nil
}

// Discard deletes a holder's data. No daemon may run.
func (w *Withdrawal) Discard(ctx context.Context, h Holder) error { return w.store.Remove(ctx, h.Name) }

// Begin withdraws the volume in one step. Nobody may use it.
func (w *Withdrawal) Begin() error { return w.files.Withdraw(w.name) }

// Begun tells whether the volume is withdrawn.
func (w *Withdrawal) Begun() (bool, error) {
	names, err := w.files.Withdrawn()
	if _, unfound := w.store.Path(w.name); !errors.Is(unfound, volume.ErrMissing) { // an unmounted pool looks empty
		err = errors.Join(err, unfound)
	}
	return slices.Contains(names, w.name), err
}

// Open makes the withdrawal durable, deletes the volume's snapshots, and returns its files.
func (w *Withdrawal) Open() (*os.File, error) {
	if err := w.files.Isolate(w.name); err != nil {
		return nil, fmt.Errorf("take its files out of pool %s: %w", w.disk.name, err)
	}
	return os.Open(w.files.WithdrawnFiles(w.name))
}

// Reclaim gives the disk the room of what was deleted.
func (w *Withdrawal) Reclaim(ctx context.Context) error { return w.files.Reclaim(ctx) }

// End deletes what is left of the files. Idempotent.
func (w *Withdrawal) End() error { return w.files.RemoveWithdrawn(w.name) }

// Where says where the withdrawn files are: at a path, and for people without Rookery, in an image that is mounted on a
// directory above that. image is "" for a pool without one.
func (w *Withdrawal) Where() (files, image, top string) {
	files, image = w.files.WithdrawnFiles(w.name), filepath.Join(w.disk.replicatedDir(), "pool.img")
	if _, err := os.Stat(image); err != nil {
		return files, "", ""
	}
	return files, image, w.disk.top()
}
