package dirsync

import (
	"cmp"
	"math"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// Measure estimates what [Run] would take of the target's disk. It changes nothing.
func Measure(source, target *os.File) (mountwire.Room, error) {
	defer runtime.KeepAlive([]*os.File{source, target}) // only their descriptors are used
	from, unread := root(source)
	to, err := root(target)
	if err := cmp.Or(unread, err); err != nil {
		return mountwire.Room{}, err
	}
	m := &meter{counted: map[inode]bool{}}
	if err := m.add(from, to); err != nil {
		return m.Room, named(".", err)
	}
	m.Free, err = freeOn(to)
	return m.Room, err
}

// meter adds up a source and a target, each file once.
type meter struct {
	mountwire.Room
	counted map[inode]bool // files with several names
}

// add counts what the two sides have under one name; nil: that side has nothing.
func (m *meter) add(from, to *entry) error {
	wanted, held := m.count(from), m.count(to)
	if m.Held += held; from == nil || to == nil || from.Size != to.Size || from.Mtime != to.Mtime {
		m.Needed += wanted - held // an equal file needs nothing, however its disk has compressed it
	}
	want, unread := from.list()
	have, err := to.list()
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	for name := range want {
		err := from.with(name, func(from *entry) error {
			if _, has := have[name]; !has {
				return m.add(from, nil)
			}
			return to.with(name, func(to *entry) error { return m.add(from, to) })
		})
		if delete(have, name); err != nil {
			return err
		}
	}
	for name := range have {
		if err := to.with(name, func(to *entry) error { return m.add(nil, to) }); err != nil {
			return err
		}
	}
	return nil
}

// count returns the bytes of a file that has not been counted under another name.
func (m *meter) count(e *entry) int64 {
	switch {
	case e == nil || m.counted[e.inode()]:
		return 0
	case e.kind() == unix.S_IFDIR:
		return block
	case e.Nlink > 1:
		m.counted[e.inode()] = true
	}
	return e.allocated()
}

// allocated is how many bytes a copy of a file takes, in whole blocks.
func (e *entry) allocated() int64 {
	return (int64(min(e.Size, e.Blocks*512)) + block - 1) / block * block
}

// freeOn is how many bytes a copy may take of a file's disk. A fiftieth stays free, up to 128 MiB: an unfinished copy is
// hidden, so its user cannot delete it.
func freeOn(e *entry) (int64, error) {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(e.fd, &disk); err != nil || disk.Blocks == 0 {
		return math.MaxInt64 / 2, os.NewSyscallError("statfs", err) // no limit, with room for sums
	}
	unit := int64(disk.Bsize)
	return max(int64(disk.Bfree)*unit-min(int64(disk.Blocks)*unit/50, 128<<20), 0), nil
}

func checkRoom(on *entry, bytes int64) error {
	free, err := freeOn(on)
	if err == nil && free < bytes {
		return unix.ENOSPC
	}
	return err
}
