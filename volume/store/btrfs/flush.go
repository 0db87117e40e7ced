package btrfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// What was written to memory only does not show in [subvolInfo]. A sync would show it, but commits the changes of all
// volumes, and a commit writes 100 kB or more.

// flush writes the dirty data of one subvolume, and commits nothing. The kernel has no request for that. But it is the
// first step of a snapshot, and comes before the name is looked at. So this asks for one with an impossible name.
func flush(subvolume *os.File) error {
	args := volArgs{fd: int64(subvolume.Fd())}
	copy(args.nameOrID[:], strings.Repeat("x", unix.NAME_MAX+1))
	if err := ioctl(subvolume, ioSnapCreate, &args); !errors.Is(err, unix.ENAMETOOLONG) {
		return err
	}
	return nil
}

// tryFlush is nil if [flush] works on the file system of a directory. No kernel promises that.
func tryFlush(dir string) error {
	f, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for dir != filepath.Dir(dir) {
		if _, err := subvolume(dir); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	var stat unix.Stat_t
	_, err = f.WriteString("x")
	if err := errors.Join(err, unix.Fstat(int(f.Fd()), &stat), at(dir, flush)); err != nil {
		return err
	}
	written := false
	if err := search(f, ownTree, stat.Ino, fileExtent, func(uint64, []byte) { written = true }); err != nil || written {
		return err
	}
	return fmt.Errorf("flush one subvolume: %w", errors.ErrUnsupported)
}
