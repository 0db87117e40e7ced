package bindmount

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// A mount cannot be made read-only while a file is open for writing. During a [Pause], such a one gets a shield: a
// read-only copy on top of it. The shield's atime mode differs from the mount's, which tells it from a user's own copy,
// and has no effect where nothing is written. All functions of this file run on a thread of [inNamespaces].

func isReadOnly(m *mountinfo.Info) bool { return strings.HasPrefix(m.Options, "ro") }
func hasNoatime(m *mountinfo.Info) bool { return strings.Contains(m.Options, "noatime") }

func (a *Anchor) isShield(table []*mountinfo.Info, m *mountinfo.Info) bool {
	if !a.isCopy(m) || !isReadOnly(m) {
		return false
	}
	below := byID(table, m.Parent)
	return below != nil && below.Mountpoint == m.Mountpoint && a.isCopy(below) && hasNoatime(below) != hasNoatime(m)
}

// isFolder tells whether a mount is the one that [Anchor.Show] has made, which is known to have been writable. own is
// the table of this process.
func isFolder(m *mountinfo.Info, own []*mountinfo.Info) bool {
	return byID(own, m.ID) != nil && isStacked(own, m)
}

// makeReadOnly prefers the folder's own flag, which also holds for working directories. A shield would hide what is
// mounted inside, so such a mount gets none.
func makeReadOnly(fd int, m *mountinfo.Info, table, own []*mountinfo.Info) error {
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if isFolder(m, own) {
		if err := setPrivate(fd, attr); err != unix.EBUSY {
			return err
		}
	}
	if slices.ContainsFunc(table, func(inner *mountinfo.Info) bool { return inner.Parent == m.ID }) {
		return nil
	}
	if attr.Attr_clr = unix.MOUNT_ATTR__ATIME; !hasNoatime(m) {
		attr.Attr_set |= unix.MOUNT_ATTR_NOATIME
	}
	return bind(pathOf(fd), fd, "", attr)
}

// makeWritable undoes [makeReadOnly] in one namespace.
func (a *Anchor) makeWritable(table, own []*mountinfo.Info) (failed error) {
	for _, m := range table {
		if a.isShield(table, m) {
			failed = errors.Join(failed, removeShield(m))
		} else if a.isCopy(m) && isReadOnly(m) && isFolder(m, own) {
			failed = errors.Join(failed, onMount(m, func(fd int) error {
				return setPrivate(fd, unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
			}))
		}
	}
	return failed
}

// removeShield leaves one that a user namespace has inherited, and so locked.
func removeShield(m *mountinfo.Info) error {
	return onMount(m, func(fd int) error {
		if err := unix.Unmount(pathOf(fd), unix.MNT_DETACH); err != unix.EINVAL {
			return err
		}
		return nil
	})
}

// onMount calls do with a mount open, unless no path leads to it or another mount hides it.
func onMount(m *mountinfo.Info, do func(fd int) error) error {
	fd, x, err := openMount(m.Mountpoint)
	if isUnreachable(err) {
		return nil
	} else if err == nil {
		defer unix.Close(fd)
		if x.Mnt_id == uint64(m.ID) {
			err = do(fd)
		}
	}
	if err != nil {
		return fmt.Errorf("change the mount %s: %w", m.Mountpoint, err)
	}
	return nil
}

func isUnreachable(err error) bool {
	return slices.Contains([]error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ENOTCONN}, err)
}

func pathOf(fd int) string { return fmt.Sprint("thread-self/fd/", fd) }
