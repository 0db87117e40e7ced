package dirsync

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

var (
	errMountPoint = errors.New("it is a mount point: unmount it first")
	errReplaced   = errors.New("another program has replaced it meanwhile: try again")
)

// entry is a file of any type. Its descriptor stays with that file, whatever becomes of the name.
type entry struct {
	unix.Statx_t
	fd   int
	path string // from the root
	// unprivileged: its copy gets no capabilities.
	unprivileged bool
}

// inode identifies a file.
type inode struct{ device, number uint64 }

func (e *entry) inode() inode   { return inode{unix.Mkdev(e.Dev_major, e.Dev_minor), e.Ino} }
func (e *entry) kind() uint32   { return uint32(e.Mode) & unix.S_IFMT }
func (e *entry) device() uint64 { return unix.Mkdev(e.Rdev_major, e.Rdev_minor) }
func (e *entry) sparse() bool   { return e.Blocks*512 < e.Size }

func (e *entry) stat() error {
	return unix.Statx(e.fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS, &e.Statx_t)
}

func moment(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }

func root(dir *os.File) (*entry, error) {
	e := &entry{fd: int(dir.Fd()), path: "."}
	return e, named(".", unix.Statx(e.fd, ".", unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &e.Statx_t))
}

// fileError is an error with the path at which it has happened.
type fileError struct {
	path string
	err  error
}

func (e fileError) Error() string { return e.path + ": " + e.err.Error() }
func (e fileError) Unwrap() error { return e.err }

// named adds a path to an error that has none.
func named(path string, err error) error {
	if err == nil || errors.As(err, new(fileError)) {
		return err
	}
	if inProc, ok := errors.AsType[*fs.PathError](err); ok {
		err = os.NewSyscallError(inProc.Op, inProc.Err)
	}
	return fileError{path, err}
}

// with calls do with what is at a path of any length below the directory, unless nothing is.
func (e *entry) with(name string, do func(*entry) error) error {
	fd, err := beneath.Resolve(e.fd, name)
	child := &entry{fd: fd, path: path.Join(e.path, name)}
	switch err {
	case unix.ENOENT:
		return nil
	case unix.EXDEV:
		err = errMountPoint
	case nil:
		defer unix.Close(fd)
		if err = child.stat(); err == nil {
			err = do(child)
		}
	}
	return named(child.path, err)
}

// open is for regular files and directories. It leaves the time of access alone where it may.
func (e *entry) open(flags int) (*os.File, error) {
	fd, err := unix.Open(beneath.Self(e.fd), flags|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if err == unix.EPERM {
		fd, err = unix.Open(beneath.Self(e.fd), flags|unix.O_CLOEXEC, 0)
	}
	return os.NewFile(uintptr(fd), beneath.Self(e.fd)), os.NewSyscallError("open", err)
}

// list returns the type of each name in a directory, and nothing for another file or nil.
func (e *entry) list() (map[string]fs.FileMode, error) {
	if e == nil || e.kind() != unix.S_IFDIR {
		return nil, nil
	}
	dir, err := e.open(unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	all, err := dir.ReadDir(-1)
	types := make(map[string]fs.FileMode, len(all))
	for _, one := range all {
		types[one.Name()] = one.Type()
	}
	return types, err
}

// target is where a symlink leads, and "" for another file.
func (e *entry) target() (string, error) {
	if e.kind() != unix.S_IFLNK {
		return "", nil
	}
	return beneath.Readlink(e.fd)
}

// remove deletes a name in the directory, with all that is below it.
func (e *entry) remove(name string) error {
	return e.with(name, func(old *entry) error {
		if old.kind() != unix.S_IFDIR {
			return os.NewSyscallError("unlink", unix.Unlinkat(e.fd, name, 0))
		}
		names, err := old.list()
		if err != nil {
			return err
		}
		for below := range names {
			if err := old.remove(below); err != nil {
				return err
			}
		}
		return os.NewSyscallError("rmdir", unix.Unlinkat(e.fd, name, unix.AT_REMOVEDIR))
	})
}
