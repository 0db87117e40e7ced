package archive

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sort"
	"strings"
	"syscall"
)

// parentMode is that of a directory for which the archive has no entry.
const parentMode = 0o755

// localize makes the name of an entry, and the target of a hard link, clean and relative. Leading slashes are
// stripped, as by tar. A name that leads out of the directory is an error.
func localize(h *tar.Header) error {
	name, target := relative(h.Name), relative(h.Linkname)
	if !filepath.IsLocal(name) || h.Typeflag == tar.TypeLink && !filepath.IsLocal(target) {
		return errors.New(`it is outside of the volume: make the archive without ".." in its names, with tar -C DIRECTORY`)
	}
	if h.Name = name; h.Typeflag == tar.TypeLink {
		h.Linkname = target
	}
	return nil
}

// relative makes a copy: a name that is kept would keep all records of its header.
func relative(name string) string { return strings.Clone(path.Clean(strings.TrimLeft(name, "/"))) }

// maxDepth is that of the deepest path that Linux takes in one piece.
const maxDepth = 2048

// checkDepth lets an archive go below maxDepth only one level at a time. [Write] does, so the limit refuses no backup,
// and a few bytes cannot stand for a tree that takes minutes to walk.
func (e *entries) checkDepth(name string) error {
	depth := 1 + strings.Count(name, "/")
	if depth > max(maxDepth, e.deepest+1) {
		return fmt.Errorf("it is %d levels deep, and the limit is %d: make the archive without it", depth, maxDepth)
	}
	e.deepest = max(e.deepest, depth)
	return nil
}

// makeParents makes the missing directories above a name.
func (in *reader) makeParents(name string) error {
	dir := path.Dir(name)
	if _, err := in.root.Stat(dir); dir == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// A path is resolved name by name, so asking for each parent in turn would take quadratic time.
	names := strings.Split("./"+dir, "/")
	existing := sort.Search(len(names), func(i int) bool {
		_, err := in.root.Stat(path.Join(names[:i+1]...))
		return err != nil
	})
	parent, err := in.root.OpenRoot(path.Join(names[:existing]...))
	for _, name := range names[existing:] {
		if err == nil {
			parent, err = descend(parent, name)
		}
	}
	if err != nil {
		return err
	}
	return parent.Close()
}

// descend makes a directory and opens it. It closes the parent.
func descend(parent *os.Root, name string) (*os.Root, error) {
	defer parent.Close()
	if err := parent.Mkdir(name, parentMode); err != nil {
		return nil, err
	}
	if err := parent.Chmod(name, parentMode); err != nil { // whatever the umask is
		return nil, err
	}
	return parent.OpenRoot(name)
}

// replace puts an entry in the place of a file, which stays until the new one is whole.
func (in *reader) replace(ctx context.Context, h *tar.Header, e *entries) error {
	if in.isDir(h.Name) {
		return errors.New("the archive has a directory of that name, too")
	}
	defer clear(in.blocks.anchors) // they know data by the name of its file
	staged := *h
	staged.Name = path.Join(path.Dir(h.Name), ".rookery-new-"+rand.Text())
	err := in.create(ctx, &staged, e)
	if err == nil {
		err = in.root.Rename(staged.Name, h.Name)
	}
	if errors.Is(err, syscall.EBUSY) {
		err = errors.New("it is a mounted file, which cannot be replaced: copy onto the source of the mount instead")
	}
	// Also after a rename, which does nothing between two links to one file.
	if left := in.root.Remove(staged.Name); !errors.Is(left, fs.ErrNotExist) {
		return errors.Join(err, left)
	}
	return err
}
