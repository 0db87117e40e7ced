package beneath

import (
	"errors"

	"golang.org/x/sys/unix"
)

// What a new file inherits from its directory, and a copy must have as its original does: NOCOW and ACLs.

// noCOW is FS_NOCOW_FL (chattr +C): btrfs overwrites the file in place.
const noCOW = 0x00800000

// NoCOW is whether what fd refers to has the attribute NOCOW.
func NoCOW(fd int) (set bool, err error) {
	err = withFlags(fd, func(_ int, flags uint32) error {
		set = flags&noCOW != 0
		return nil
	})
	return set, err
}

// SetNoCOW sets or clears NOCOW of a directory or an empty file. For all else, and on file systems without the
// attribute, it does nothing.
func SetNoCOW(fd int, set bool) error {
	return withFlags(fd, func(opened int, flags uint32) error {
		if (flags&noCOW != 0) == set {
			return nil
		}
		return unix.IoctlSetPointerInt(opened, unix.FS_IOC_SETFLAGS, int(flags^noCOW))
	})
}

// withFlags calls do with an open descriptor and the flags of its inode, if it can have any.
func withFlags(fd int, do func(opened int, flags uint32) error) error {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	if kind := stat.Mode & unix.S_IFMT; kind != unix.S_IFREG && kind != unix.S_IFDIR {
		return nil
	}
	opened, err := unix.Open(Self(fd), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(opened)
	flags, err := unix.IoctlGetUint32(opened, unix.FS_IOC_GETFLAGS)
	if err == nil {
		err = do(opened, flags)
	}
	// EINVAL: the file is to be compressed, which excludes NOCOW.
	if errors.Is(err, unix.ENOTTY) || errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}

// DropACLs removes the access control lists of what fd refers to.
func DropACLs(fd int) error {
	attrs, err := Xattrs(fd)
	for _, a := range attrs {
		if a.Name == AccessACL || a.Name == DefaultACL {
			err = errors.Join(err, unix.Removexattr(Self(fd), a.Name))
		}
	}
	return err
}
