package btrfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Limits tells whether a directory is on btrfs that counts what is in subvolumes: `btrfs quota enable` turns
// that on, and so does [Open] there.
func Limits(dir string) (counts bool, err error) {
	if is, writable, err := onBtrfs(dir); err != nil || !is || !writable {
		return false, err
	}
	err = at(dir, func(f *os.File) (err error) { counts, err = hasQuotas(f); return err })
	return counts, err
}

// MakeDirectory makes an empty directory that [LimitDirectory] can limit, where [Limits] is true.
func MakeDirectory(path string) error { return makeSubvolume(path) }

// LimitDirectory says how many bytes may be in a directory that MakeDirectory has made; 0: any number. Others it
// leaves alone.
func LimitDirectory(path string, size int64) error {
	return at(path, func(f *os.File) error {
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil || stat.Ino != firstInode {
			return err
		}
		info, err := subvolume(path)
		if err != nil {
			return err
		}
		return limit(f, info.id, size)
	})
}

// Excess is by how many bytes the subvolume at a path would pass its limit if it grew by so many; 0: it would not, has
// none, or is a plain directory. If there is a limit it commits the file system, because only that updates the count.
func Excess(path string, growth int64) (excess int64, err error) {
	if counts, err := Limits(path); err != nil || !counts || growth <= 0 {
		return 0, err
	}
	err = at(path, func(f *os.File) error {
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil || stat.Ino != firstInode {
			return err
		}
		info, err := subvolume(path)
		if err != nil {
			return err
		}
		size, err := limitOf(f, info.id)
		if err != nil || size == 0 {
			return err
		}
		if err := unix.Syncfs(int(f.Fd())); err != nil {
			return err
		}
		counts, err := groups(f)
		excess = max(growth-max(size-counts[info.id], 0), 0)
		return err
	})
	return excess, err
}
