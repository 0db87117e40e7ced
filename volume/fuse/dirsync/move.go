package dirsync

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// leastRoom is the free room below which batches would be too small to gain any.
const leastRoom = 32 << 20

var (
	errBatchFull = errors.New("the batch is full")
	errNoOutline = errors.New("it has been deleted or replaced in the hidden directory: put it back there")
)

// Move fills the files of source's [Outline] in target with up to limit bytes, makes that durable, and then deletes
// that data from source, which nobody else may change. A file is moved from its end, so source always has the beginning of
// it, and target the rest. Move may be killed and repeated.
func Move(source, target *os.File, limit int64) (mountwire.Progress, error) {
	defer runtime.KeepAlive([]*os.File{source, target}) // only their descriptors are used
	from, unread := root(source)
	to, err := root(target)
	if err := cmp.Or(unread, err); err != nil {
		return "", err
	}
	free, err := freeOn(to)
	if err != nil || free < leastRoom {
		return mountwire.NoRoom, err
	}
	b, left := &batch{room: min(limit, free/2), whole: map[inode]bool{}}, mountwire.Done
	if err := b.addEntries(from, to); errors.Is(err, errBatchFull) {
		left = mountwire.More
	} else if err != nil {
		return "", named(".", err)
	}
	if err := unix.Syncfs(to.fd); err != nil {
		return "", os.NewSyscallError("syncfs", err)
	}
	return left, b.deleteFrom(from)
}

// batch is what has been copied, and is still to be deleted from the source.
type batch struct {
	data, zeros [chunk]byte
	room        int64 // in bytes, for more
	copied      []rest
	whole       map[inode]bool // the source's files with several names that are in it
}

// rest is how many bytes stay of a file in the source; 0: it goes.
type rest struct {
	path  string
	bytes int64
}

// addEntries copies what is in a directory, and fails with errBatchFull unless that is all of it.
func (b *batch) addEntries(from, to *entry) error {
	names, err := from.list()
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if b.room < block {
			return errBatchFull
		}
		if err := from.with(name, func(from *entry) error { return b.add(from, to, name) }); err != nil {
			return err
		}
	}
	return nil
}

// add copies a file to a name in dir. The outline has all of one that is neither regular nor a directory.
func (b *batch) add(from, dir *entry, name string) error {
	if from.kind() == unix.S_IFDIR || from.kind() == unix.S_IFREG && from.Size > 0 && !b.whole[from.inode()] {
		outcome := errNoOutline
		err := dir.with(name, func(to *entry) error {
			if to.kind() == from.kind() && from.kind() == unix.S_IFDIR {
				outcome = b.addEntries(from, to)
			} else if to.kind() == from.kind() {
				outcome = b.addData(from, to)
			}
			return nil
		})
		if err := cmp.Or(err, outcome); err != nil {
			return err
		}
	}
	b.copied, b.room = append(b.copied, rest{path: from.path}), b.room-block
	return nil
}

// deleteFrom deletes what was copied, durably.
func (b *batch) deleteFrom(top *entry) error {
	for _, r := range b.copied {
		err := top.with(path.Dir(r.path), func(dir *entry) error {
			err := dir.with(path.Base(r.path), func(e *entry) error { return e.shorten(r.bytes) })
			if err != nil || r.bytes > 0 {
				return err
			}
			return dir.remove(path.Base(r.path))
		})
		if err != nil {
			return err
		}
	}
	return os.NewSyscallError("syncfs", unix.Syncfs(top.fd))
}
