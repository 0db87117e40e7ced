package bindmount

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountRoot identifies what a mount shows. The zero value is no mount.
type mountRoot struct{ device, inode uint64 }

// topAt is the uppermost mount on a name. Its file system is not asked.
func topAt(dir int, name string) (mountRoot, error) {
	var x unix.Statx_t
	err := unix.Statx(dir, name, unix.AT_STATX_DONT_SYNC|unix.AT_SYMLINK_NOFOLLOW, 0, &x)
	if err == unix.ENOENT || err == nil && x.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return mountRoot{}, nil
	} else if err != nil {
		return mountRoot{}, os.NewSyscallError("statx", err)
	}
	return mountRoot{unix.Mkdev(x.Dev_major, x.Dev_minor), x.Ino}, nil
}

// HasCopy tells whether [Copy] is known to be needless.
func HasCopy(parent *os.File, pid int, path string) bool {
	want, err1 := topAt(int(parent.Fd()), filepath.Base(path))
	has, err2 := topAt(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/root%s", pid, path))
	return err1 == nil && err2 == nil && has == want
}

// Copy has a path of another process show, read-only, what is mounted on that name in parent. It does nothing
// unless the path is in that very directory.
func Copy(parent *os.File, pid int, path string) error {
	name := filepath.Base(path)
	want, unread := topAt(int(parent.Fd()), name)
	ours, err := parent.Stat()
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer namespace.Close()
	tree, err := unix.OpenTree(int(parent.Fd()), name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return os.NewSyscallError("open_tree", err)
	}
	defer unix.Close(tree)
	if err := setPrivate(tree, unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
		return os.NewSyscallError("mount_setattr", err)
	}
	return enter(namespace, func() error {
		if err := os.Chdir(filepath.Dir(path)); err != nil {
			return err
		} else if theirs, err := os.Stat("."); err != nil || !os.SameFile(ours, theirs) {
			return err
		}
		return replaceMount(name, want, tree)
	})
}

// replaceMount leaves tree, which shows want, as the uppermost mount on a name in the working directory.
func replaceMount(name string, want mountRoot, tree int) error {
	for {
		switch has, err := topAt(unix.AT_FDCWD, name); {
		case err != nil || has == mountRoot{} && want == has:
			return err
		case has == want:
			readOnly := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
			return os.NewSyscallError("mount_setattr", unix.MountSetattr(unix.AT_FDCWD, name, unix.AT_SYMLINK_NOFOLLOW, &readOnly))
		case has == mountRoot{}:
			return os.NewSyscallError("move_mount", unix.MoveMount(tree, "", unix.AT_FDCWD, name, unix.MOVE_MOUNT_F_EMPTY_PATH))
		}
		if err := unix.Unmount(name, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return os.NewSyscallError("umount", err)
		}
	}
}
