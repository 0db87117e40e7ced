package btrfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

type volArgs struct {
	fd       int64
	_        uint64
	flags    uint64
	_        [4]uint64
	nameOrID [4040]byte
}

// subvolInfo is what the kernel says of a subvolume.
type subvolInfo struct {
	id              uint64
	_               [256]byte
	_               [2]uint64
	changed         uint64 // the last committed transaction that has changed it
	_               uint64
	uuid, parent, _ [16]byte
	touched         uint64 // the last transaction that has changed an inode, also the one that is open
	made            uint64 // the transaction that has made it
	_               [2 + 8 + 8]uint64
}

// firstInode is that of a subvolume's own directory.
const firstInode = 256

// subvolume is what there is at a path; a plain directory is an error.
func subvolume(path string) (info subvolInfo, err error) {
	err = at(path, func(f *os.File) error {
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
			return err
		}
		if stat.Ino != firstInode {
			return fmt.Errorf("%s is no subvolume", path)
		}
		return ioctl(f, ioSubvolInfo, &info)
	})
	return info, err
}

const (
	readOnly = 1 << 1 // of a subvolume
	byID     = 1 << 4 // the subvolume is given by its ID
)

// makeSubvolume makes an empty one.
func makeSubvolume(path string) error {
	return named(path, ioSubvolCreate, volArgs{})
}

// copySubvolume makes a snapshot of one, which is on the disk afterwards and has no limit.
func copySubvolume(from, to string, flags uint64) error {
	return at(from, func(f *os.File) error { return snapshotOf(f, to, flags) })
}

// snapshotOf is copySubvolume for one that is open.
func snapshotOf(f *os.File, to string, flags uint64) error {
	before, err := counting(f)
	if err != nil {
		return err
	}
	if err := named(to, ioSnapCreate, volArgs{fd: int64(f.Fd()), flags: flags}); err != nil {
		return err
	}
	after, err := counting(f)
	return errors.Join(err, setMark(to, before || after), unlimit(to)) // the kernel has given it its source's limits
}

// deleteSubvolume deletes one with all that is in it. The kernel frees its room later, in the background.
func deleteSubvolume(path string) error {
	info, err := subvolume(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := at(filepath.Dir(path), func(f *os.File) error { return deleteInside(f, info.id) }); err != nil {
		return err
	}
	_ = correctCount(path, info.id) // a full pool needs this deletion, and [Store.keepCount] finds a lost count
	return named(path, ioSnapDestroy, volArgs{})
}

// deleteInside deletes the subvolumes that are in one. Any process may have made them, and only an empty one can be deleted.
func deleteInside(f *os.File, id uint64) error {
	inside, err := subvolumesIn(f, id)
	for _, child := range inside {
		err = errors.Join(err, deleteInside(f, child))
		args := volArgs{flags: byID}
		binary.NativeEndian.PutUint64(args.nameOrID[:], child)
		err = errors.Join(err, ioctl(f, ioSnapDestroy, &args))
	}
	return err
}

func subvolumesIn(f *os.File, id uint64) (inside []uint64, err error) {
	err = search(f, rootTree, id, rootRef, func(child uint64, _ []byte) { inside = append(inside, child) })
	return inside, err
}

func setReadOnly(path string) error {
	flags := uint64(readOnly)
	return at(path, func(f *os.File) error { return ioctl(f, ioSetFlags, &flags) })
}

// named does something about a name in a directory.
func named(path string, request uint, args volArgs) error {
	if copy(args.nameOrID[:len(args.nameOrID)-1], filepath.Base(path)) < len(filepath.Base(path)) {
		return unix.ENAMETOOLONG
	}
	err := at(filepath.Dir(path), func(f *os.File) error { return ioctl(f, request, &args) })
	if errors.Is(err, unix.ENOTTY) {
		return fmt.Errorf("%s is not on btrfs: is the pool not mounted any more?", filepath.Dir(path))
	}
	return err
}
