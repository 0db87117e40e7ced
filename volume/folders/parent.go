package folders

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// follow gives the record the path that its folder has now, if a directory above it was renamed. A directory is found by
// its mount, and an attached file by its open parent.
func (w *worker) follow() error {
	found, err := w.followParent()
	if err != nil {
		return err
	}
	r, path := w.record, w.record.Path
	if r.needsSeal() {
		err = w.mount().follow()
	}
	if !found || r.Path != path { // not otherwise: its path may be another directory's by now
		w.holdParent()
	}
	return cmp.Or(err, r.save())
}

// followParent tells whether the open parent still has a path, which the record then gets. It has none if it was
// deleted, unmounted or covered by a mount.
func (w *worker) followParent() (found bool, _ error) {
	if w.parent == nil {
		return false, nil
	}
	for r, tried := w.record, ""; ; { // again if it was renamed just now
		var held, there unix.Stat_t
		path, unread := os.Readlink(beneath.Self(fd(w.parent)))
		if err := cmp.Or(unread, unix.Fstat(fd(w.parent), &held)); err != nil || path == tried {
			return false, err
		}
		if held.Nlink == 0 && r.Written { // what a new directory has under its name is no edit
			r.forgetBase()
		} else if unix.Stat(path, &there) == nil && there.Dev == held.Dev && there.Ino == held.Ino {
			r.Path = filepath.Join(path, filepath.Base(r.Path))
			return true, nil
		}
		tried = path
	}
}

// holdParent opens that of an attached file anew, and closes any other.
func (w *worker) holdParent() {
	if w.parent != nil {
		w.parent.Close()
	}
	if w.parent = nil; w.record.File && w.record.Phase == covered {
		w.parent, _ = openParent(w.record.Path) // each step tells of one that is missing
	}
}

// at calls do with the place of a single file, even if its directory was renamed since [worker.follow]. Another file
// at the old path would count as an edit.
func (w *worker) at(do func(place) error) error {
	if found, err := w.followParent(); err != nil {
		return err
	} else if found {
		return within(w.parent, w.record, do)
	}
	return at(w.record, do)
}
