package beneath

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Copy makes a file that is like the one that fd refers to, which is no directory. Where the file system can, both share
// their blocks until one changes.
func Copy(ctx context.Context, fd, dir int, name string) error {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	var err error
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		err = Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(from *os.File) error { return copyData(ctx, from, stat.Size, dir, name) })
	case unix.S_IFLNK:
		var target string
		if target, err = Readlink(fd); err == nil {
			err = unix.Symlinkat(target, dir, name)
		}
	default:
		err = unix.Mknodat(dir, name, stat.Mode&unix.S_IFMT|0o600, int(stat.Rdev))
	}
	if err != nil {
		return err
	}
	to, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(to)
	return CopyMeta(fd, to)
}

// Unshare puts a copy of a file in its place, so that changes do not reach its other names.
func (d *Dir) Unshare(ctx context.Context, path string) error {
	return d.On(path, func(fd int) error {
		return d.Change(path, func(dir int, name string) error {
			made := ".rookery-" + rand.Text()
			if err := Copy(ctx, fd, dir, made); err != nil {
				return errors.Join(err, unix.Unlinkat(dir, made, 0))
			}
			return unix.Renameat(dir, made, dir, name)
		})
	})
}

func copyNoCOW(from, to int) error {
	set, err := NoCOW(from)
	if err != nil {
		return err
	}
	return SetNoCOW(to, set)
}

func copyData(ctx context.Context, from *os.File, size int64, dir int, name string) error {
	fd, err := unix.Openat(dir, name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	to := os.NewFile(uintptr(fd), name)
	// Before it has data. Two files share blocks only if both have NOCOW or neither has.
	if err := copyNoCOW(int(from.Fd()), fd); err != nil {
		return errors.Join(err, to.Close())
	}
	if unix.IoctlFileClone(fd, int(from.Fd())) == nil {
		return to.Close()
	}
	err = Data(from, size, func(offset, length int64) error {
		for end := offset + length; offset < end; {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			n, err := io.Copy(io.NewOffsetWriter(to, offset), io.NewSectionReader(from, offset, min(end-offset, 16<<20)))
			if n == 0 || err != nil {
				return err // nothing more: it has become shorter
			}
			offset += n
		}
		return nil
	})
	return errors.Join(err, to.Truncate(size), to.Close())
}

// Data calls each for the parts of a file that are no holes.
func Data(f *os.File, size int64, each func(offset, length int64) error) error {
	for offset := int64(0); offset < size; {
		begin, err := unix.Seek(int(f.Fd()), offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil
		}
		if err != nil {
			return err
		}
		end, err := unix.Seek(int(f.Fd()), begin, unix.SEEK_HOLE)
		if err != nil && !errors.Is(err, unix.ENXIO) {
			return err
		}
		if end = min(end, size); end <= begin {
			return nil
		}
		if err := each(begin, end-begin); err != nil {
			return err
		}
		offset = end
	}
	return nil
}

// CopyMeta gives what to refers to the owner, mode, extended attributes and times of what from refers to, and
// a directory its NOCOW.
func CopyMeta(from, to int) error {
	var stat unix.Stat_t
	if err := unix.Fstat(from, &stat); err != nil {
		return err
	}
	attrs, err := Xattrs(from)
	if err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
		if err := copyNoCOW(from, to); err != nil {
			return err
		}
	}
	if err := DropACLs(to); err != nil {
		return err
	}
	if err := unix.Fchownat(to, "", int(stat.Uid), int(stat.Gid), unix.AT_EMPTY_PATH); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := unix.Chmod(Self(to), stat.Mode&0o7777); err != nil {
			return err
		}
	}
	for _, a := range attrs { // after the owner, whose change takes away capabilities
		if err := unix.Setxattr(Self(to), a.Name, a.Value, 0); err != nil {
			return err
		}
	}
	accessed, modified, err := Times(from)
	if err != nil {
		return err
	}
	return SetTimes(to, accessed, modified)
}

// Label is the extended attribute with a file's SELinux context. It belongs to the machine and not to the file, so no
// copy, stream or archive carries it: another machine's policy may not know it, and it cannot be removed.
const Label = "security.selinux"

// The extended attributes that hold POSIX ACLs.
const (
	AccessACL  = "system.posix_acl_access"
	DefaultACL = "system.posix_acl_default"
)

// Xattr is an extended attribute.
type Xattr struct {
	Name  string
	Value []byte
}

// Xattrs are the extended attributes of what a descriptor refers to, by name, without [Label]. Symbolic links have none
// here: only root could give them any.
func Xattrs(fd int) (all []Xattr, err error) {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil || stat.Mode&unix.S_IFMT == unix.S_IFLNK {
		return nil, err
	}
	names, err := grown(func(b []byte) (int, error) { return unix.Listxattr(Self(fd), b) })
	if errors.Is(err, unix.ENOTSUP) { // the file system has none
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, name := range strings.FieldsFunc(string(names), func(c rune) bool { return c == 0 }) {
		if name == Label {
			continue
		}
		value, err := grown(func(b []byte) (int, error) { return unix.Getxattr(Self(fd), name, b) })
		if errors.Is(err, unix.ENODATA) {
			continue // it has just gone
		}
		if err != nil {
			return nil, err
		}
		all = append(all, Xattr{name, value})
	}
	slices.SortFunc(all, func(a, b Xattr) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// Readlink is where a symbolic link leads that a descriptor refers to.
func Readlink(fd int) (string, error) {
	target, err := grown(func(b []byte) (int, error) {
		n, err := unix.Readlinkat(fd, "", b)
		if n == len(b) { // there may be more
			err = unix.ERANGE
		}
		return n, err
	})
	return string(target), err
}

// grown calls get with a buffer that is large enough.
func grown(get func([]byte) (int, error)) ([]byte, error) {
	for size := 512; ; size *= 8 {
		b := make([]byte, size)
		n, err := get(b)
		if !errors.Is(err, unix.ERANGE) {
			return b[:max(n, 0)], err
		}
	}
}
