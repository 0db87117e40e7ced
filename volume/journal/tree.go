package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Tree is the top directory of a volume's files. It follows no symbolic link, and no path leaves it.
type Tree struct{ top int }

// OpenTree opens a directory. The caller closes it. As root it has a mount of its own, as a container has, and so does
// not keep the pool from being unmounted.
func OpenTree(dir string) (Tree, error) {
	at, name := unix.AT_FDCWD, dir
	if mount, err := unix.OpenTree(at, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC); err == nil {
		defer unix.Close(mount)
		at, name = mount, "."
	}
	top, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return Tree{-1}, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	return Tree{top}, nil
}

// Close ends the use of the tree.
func (t Tree) Close() error { return unix.Close(t.top) }

// Sync puts all that was written on the disk.
func (t Tree) Sync() error { return unix.Syncfs(t.top) }

// Open returns a descriptor of a file. With O_PATH that may be a symbolic link.
func (t Tree) Open(name string, flags int) (int, error) {
	if flags == unix.O_PATH {
		return beneath.Resolve(t.top, name)
	}
	at, err := t.entry(name)
	if err != nil {
		return -1, err
	}
	defer at.close()
	return at.open(flags)
}

// entry is a name in an open directory.
type entry struct {
	dir  int
	name string
	own  bool // dir is to be closed
}

func (e entry) open(flags int) (int, error) {
	return unix.Openat(e.dir, e.name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}

func (e entry) close() {
	if e.own {
		unix.Close(e.dir)
	}
}

// entry opens the directory of a path of any length.
func (t Tree) entry(name string) (entry, error) {
	dir, base := path.Split(name)
	if base == "" || base == ".." {
		return entry{}, unix.EINVAL
	} else if dir == "" {
		return entry{dir: t.top, name: base}, nil
	}
	fd, err := beneath.Resolve(t.top, path.Clean(dir))
	return entry{dir: fd, name: base, own: err == nil}, err
}

// ErrUncertain comes with the error of a change that may have been made in part, or that cannot be described.
var ErrUncertain = errors.New("it is not known what was changed")

// NoFile stands for the descriptor of a file that is not open.
const NoFile = -1

// Make makes a change, and fills in what a replay needs. file is a descriptor of the file whose content or attributes
// change, or that a [Link] without Other names, or else [NoFile]. A write that is made in part succeeds with less
// Data. After an error nothing has changed, unless it is [ErrUncertain].
func (t Tree) Make(c *Change, file int) error {
	s, err := t.step(c, file)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.perform(); err == unix.EIO {
		return errors.Join(err, ErrUncertain)
	} else if err != nil {
		return err
	}
	if err := s.observe(); err != nil {
		return errors.Join(err, ErrUncertain)
	}
	return nil
}

// Redo makes a change again, on files that are as they were before it.
func (t Tree) Redo(c *Change) error {
	s, err := t.step(c, NoFile)
	if err == nil {
		defer s.close()
		err = s.redo()
	}
	for err == nil && s.unwritten != nil {
		c.Offset, c.Data = c.Offset+int64(len(c.Data)), s.unwritten
		err = s.perform()
	}
	if err == nil {
		err = s.restore()
	}
	if err != nil {
		return fmt.Errorf("replay a change of %q: %w", c.Path, err)
	}
	return nil
}
