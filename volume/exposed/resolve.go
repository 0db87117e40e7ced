package exposed

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// maxLinks is how many the kernel follows for one path.
const maxLinks = 40

// LinkError says that a symlink leads out of a directory in which a container may have made it.
type LinkError struct {
	link, target string
	dir          Dir
}

func (e *LinkError) Error() string {
	return printable.Line(fmt.Sprintf("%s is a link to %s, outside %s, where a container may have made it: delete the "+
		"link, or if it is yours, name its target instead", e.link, e.target, e.dir.Path))
}

// Resolve returns an absolute path without its symlinks, or a [*LinkError]. What is missing or cannot be read counts as
// no link. unstable says that a container can change where the path leads, so that only [Dirs.With] is safe.
func (d Dirs) Resolve(path string) (resolved string, unstable bool, err error) {
	w := walk{dirs: d}
	resolved, err = w.follow("/", path)
	for _, left := range w.left {
		if !slices.ContainsFunc(left.dir.Targets, func(target string) bool { return folder.Contains(target, resolved) }) {
			return "", true, left
		}
	}
	return resolved, w.unstable, err
}

// Writable tells whether containers can write what is at a path whose directory has no symlinks, and whether that has
// changed since they can.
func (d Dirs) Writable(path string) (can, changed bool) {
	for _, dir := range d {
		if stat := (unix.Stat_t{}); folder.Contains(dir.Path, path) {
			can = true
			changed = changed || unix.Lstat(path, &stat) != nil || !time.Unix(stat.Ctim.Unix()).Before(dir.Since)
		}
	}
	return can, changed
}

// With calls use with a name for the file at an absolute path. No container can redirect that name, which is path
// itself unless that is unstable.
func (d Dirs) With(path string, use func(name string) error) error {
	resolved, unstable, err := d.Resolve(path)
	if err != nil {
		return err
	} else if !unstable {
		return use(path)
	}
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | unix.O_DIRECTORY, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(unix.AT_FDCWD, resolved, how) // only O_DIRECTORY triggers an automount
	if err == unix.ENOTDIR {
		how.Flags &^= unix.O_DIRECTORY
		fd, err = unix.Openat2(unix.AT_FDCWD, resolved, how)
	}
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	return use(fmt.Sprint("/proc/self/fd/", fd))
}

// Files is the machine's file system from its root, whose files are opened by [Dirs.With].
func (d Dirs) Files() fs.FS { return files{os.DirFS("/").(metadata), d} }

type metadata interface {
	fs.StatFS
	fs.ReadLinkFS
}

type files struct {
	metadata
	dirs Dirs
}

func (f files) Open(name string) (file fs.File, err error) {
	err = f.dirs.With("/"+name, func(safe string) error {
		fd, err := unix.Open(safe, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &fs.PathError{Op: "open", Path: name, Err: err}
		}
		file = os.NewFile(uintptr(fd), "/"+name) // a directory describes its entries by this name
		return nil
	})
	return file, err
}

// walk is the resolution of one path.
type walk struct {
	dirs     Dirs
	links    int
	unstable bool
	left     []*LinkError // the links that have led out of a directory
}

// follow resolves a path from the directory at.
func (w *walk) follow(at, path string) (string, error) {
	if filepath.IsAbs(path) {
		at = "/"
	}
	for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
		parent := at
		at = filepath.Join(parent, name)
		within := slices.DeleteFunc(slices.Clone(w.dirs), func(d Dir) bool { return !folder.Contains(d.Path, parent) })
		w.unstable = w.unstable || len(within) > 0
		link := at
		target, changed := readLink(link)
		if target == "" {
			continue
		} else if w.links++; w.links > maxLinks {
			return "", &fs.PathError{Op: "resolve", Path: link, Err: unix.ELOOP}
		}
		var err error
		if at, err = w.follow(parent, target); err != nil {
			return "", err
		}
		for _, d := range within {
			if !folder.Contains(d.Path, at) && !changed.Before(d.Since) {
				w.left = append(w.left, &LinkError{link, at, d})
			}
		}
	}
	return at, nil
}

// readLink returns the target and the ctime of one and the same link; "" for anything else. No container can set a ctime.
func readLink(path string) (target string, changed time.Time) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", changed
	}
	defer unix.Close(fd)
	var stat unix.Stat_t
	text := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", text) // first, because a stat would wait for a live folder whose volume is away
	if err != nil || unix.Fstat(fd, &stat) != nil {
		return "", changed
	}
	return string(text[:n]), time.Unix(stat.Ctim.Unix())
}
