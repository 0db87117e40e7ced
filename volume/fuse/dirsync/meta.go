package dirsync

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
)

func sameAccess(a, b *entry) bool { return a.Uid == b.Uid && a.Gid == b.Gid && a.Mode == b.Mode }

func sameMeta(from, to *entry) (bool, error) {
	want, unread := from.xattrs()
	have, err := to.xattrs()
	return sameAccess(from, to) && from.Mtime == to.Mtime && maps.Equal(want, have), cmp.Or(unread, err)
}

// copyMeta changes only what differs. The owner is first, because its change drops capabilities and setuid bits.
// The time is last, because it marks a copy as whole.
func copyMeta(from, to *entry) error {
	if err := to.stat(); err != nil {
		return err
	}
	if from.Uid != to.Uid || from.Gid != to.Gid {
		if err := unix.Fchownat(to.fd, "", int(from.Uid), int(from.Gid), unix.AT_EMPTY_PATH); failed(err) {
			return os.NewSyscallError("chown", err)
		}
	}
	if err := copyXattrs(from, beneath.Self(to.fd)); err != nil {
		return err
	}
	if !sameAccess(from, to) && to.kind() != unix.S_IFLNK {
		if err := unix.Chmod(beneath.Self(to.fd), uint32(from.Mode&0o7777)); failed(err) {
			return os.NewSyscallError("chmod", err)
		}
	}
	if from.Mtime == to.Mtime {
		return nil
	}
	return os.NewSyscallError("set the times", beneath.SetTimes(to.fd, moment(from.Atime), moment(from.Mtime)))
}

// failed is false where a file system cannot store something. FAT says so with EPERM.
func failed(err error) bool {
	return err != nil && err != unix.EPERM && !errors.Is(err, errors.ErrUnsupported)
}

func copyXattrs(from *entry, to string) error {
	want, unread := from.xattrs()
	have, err := remotefs.Xattrs(to)
	if err := cmp.Or(unread, err); err != nil {
		return fmt.Errorf("read the extended attributes: %w", err)
	}
	for name := range have {
		if _, ok := want[name]; !ok {
			if err := unix.Removexattr(to, name); failed(err) {
				return fmt.Errorf("remove the extended attribute %s: %w", name, err)
			}
		}
	}
	for name, value := range want {
		if old, ok := have[name]; !ok || old != value {
			if err := unix.Setxattr(to, name, []byte(value), 0); failed(err) {
				return fmt.Errorf("set the extended attribute %s: %w", name, err)
			}
		}
	}
	return nil
}
