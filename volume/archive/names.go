package archive

import (
	"archive/tar"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"strings"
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

// makeRoom removes the file of an earlier entry with the same name: of those that `tar -r` appends, the last counts.
func (in *reader) makeRoom(name string) error {
	if in.isDir(name) {
		return errors.New("the archive has a directory of that name, too")
	}
	clear(in.blocks.anchors) // they know data by the name of its file
	return in.root.Remove(name)
}
