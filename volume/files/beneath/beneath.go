// Package beneath reads and changes the files below a directory, and none outside of it: pods may change what is there at
// any moment, and streams from other machines may name any path. No symbolic link is followed.
//
// The stores of volumes use it for their volumes' files.
package beneath

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrName is that a path does not end in the name of a file.
var ErrName = errors.New("it names no file")

// Dir is a directory. Its methods may be called concurrently.
type Dir struct{ f *os.File }

// Open returns a directory, which the caller closes.
func Open(path string) (*Dir, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &Dir{f}, nil
}

// Close closes it.
func (d *Dir) Close() error { return d.f.Close() }

// On calls do with what is at a path of any length, "" being the directory itself. The descriptor refers to it
// (O_PATH) and does not open it; it may be a symbolic link.
func (d *Dir) On(path string, do func(fd int) error) error {
	fd, err := Resolve(int(d.f.Fd()), path)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return do(fd)
}

// Resolve returns an O_PATH descriptor of a path of any length below dir, which the caller closes. It follows no symbolic
// link, and fails with EXDEV at a mount point.
func Resolve(dir int, path string) (int, error) {
	how := &unix.OpenHow{
		Flags:   unix.O_PATH | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS | unix.RESOLVE_NO_XDEV,
	}
	for len(path) >= unix.PathMax {
		cut := strings.LastIndexByte(path[:unix.PathMax], '/')
		if cut < 0 {
			return -1, unix.ENAMETOOLONG
		}
		below, err := unix.Openat2(dir, path[:cut], how)
		if err != nil {
			return -1, err
		}
		defer unix.Close(below)
		dir, path = below, path[cut+1:]
	}
	how.Flags |= unix.O_NOFOLLOW
	return unix.Openat2(dir, cmp.Or(path, "."), how)
}

// In calls do with the directory that a path is in, and the path's last name, which need not exist.
func (d *Dir) In(path string, do func(dir int, name string) error) error {
	above, name := filepath.Split(path)
	if name == "" || name == "." || name == ".." {
		return ErrName
	}
	return d.On(strings.TrimSuffix(above, "/"), func(fd int) error { return do(fd, name) })
}

// Change is In, and the directory keeps its times.
func (d *Dir) Change(path string, do func(dir int, name string) error) error {
	return d.In(path, func(dir int, name string) error {
		accessed, modified, err := Times(dir)
		if err != nil {
			return err
		}
		if err := do(dir, name); err != nil {
			return err
		}
		return SetTimes(dir, accessed, modified)
	})
}

// Link gives what is at a path another name.
func (d *Dir) Link(from, to string) error {
	return d.In(from, func(dir int, old string) error {
		return d.Change(to, func(to int, name string) error { return unix.Linkat(dir, old, to, name, 0) })
	})
}

// Stat is what is at a path; nil: nothing.
func (d *Dir) Stat(path string) (stat *unix.Stat_t, err error) {
	err = d.On(path, func(fd int) error {
		stat = new(unix.Stat_t)
		return unix.Fstat(fd, stat)
	})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil, nil
	}
	return stat, err
}

// ErrSkip is returned by a function that Walk calls for a directory into which it is not to go.
var ErrSkip = errors.New("skip this directory")

// Walk calls each for what is at a path and below, directories before what is in them, by name. What goes meanwhile is left out.
func (d *Dir) Walk(path string, each func(path string, fd int, stat *unix.Stat_t) error) error {
	return d.WalkPast(path, each, stop)
}

// WalkPast is [Dir.Walk] for a damaged tree. failed gets each error, those of each too, and the walk ends with what it
// returns. If that is nil, it goes on with what it can still reach.
func (d *Dir) WalkPast(path string, each func(path string, fd int, stat *unix.Stat_t) error, failed Failed) error {
	return d.On(path, func(fd int) error { return walk(path, fd, each, failed) })
}

// Failed is told of an error at a path, and returns nil to go on.
type Failed func(path string, err error) error

func stop(_ string, err error) error { return err }

// Walk is [Dir.Walk] from a path of this machine, which may also be a file, a symbolic link or a mount point.
func Walk(top string, each func(path string, fd int, stat *unix.Stat_t) error) error {
	f, err := os.OpenFile(top, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return walk("", int(f.Fd()), each, stop)
}

func walk(path string, fd int, each func(string, int, *unix.Stat_t) error, failed Failed) error {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return failed(path, err)
	}
	if err := each(path, fd, &stat); err != nil && !errors.Is(err, ErrSkip) {
		return failed(path, err)
	} else if err != nil || stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		return nil
	}
	names, err := list(fd)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		if err := failed(path, fmt.Errorf("list %s: %w", path, err)); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := walkChild(filepath.Join(path, name), fd, each, failed); err != nil {
			return err
		}
	}
	return nil
}

func walkChild(path string, dir int, each func(string, int, *unix.Stat_t) error, failed Failed) error {
	child, err := unix.Openat(dir, filepath.Base(path), unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return failed(path, fmt.Errorf("look at %s: %w", path, err))
	}
	defer unix.Close(child)
	return walk(path, child, each, failed)
}

// list does not count as an access, which would be written to the disk.
func list(fd int) ([]string, error) {
	dir, err := unix.Openat(fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOATIME|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EPERM) { // only root and the owner may ask for that
		dir, err = unix.Openat(fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(dir), ".")
	defer f.Close()
	names, err := f.Readdirnames(-1)
	slices.Sort(names)
	return names, err
}

// Self is a path that leads to what a descriptor refers to, for calls that take no such descriptor.
func Self(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Regular opens what a descriptor refers to, if it is a regular file: to open a device does things.
func Regular(fd, flags int, do func(*os.File) error) error {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return errors.New("it is not a regular file")
	}
	f, err := os.OpenFile(Self(fd), flags, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}
