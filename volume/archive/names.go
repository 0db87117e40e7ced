package archive

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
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

func relative(name string) string { return path.Clean(strings.TrimLeft(name, "/")) }

// makeParents makes the missing directories above a name.
func (in *reader) makeParents(name string) error {
	dir := path.Dir(name)
	if _, err := in.root.Stat(dir); dir == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := in.makeParents(dir); err != nil {
		return err
	}
	if err := in.root.Mkdir(dir, parentMode); err != nil {
		return err
	}
	return in.root.Chmod(dir, parentMode) // whatever the umask is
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
