package filecopy

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// maxRemoved is how many paths one command removes. They are part of a request's URL.
const maxRemoved = 100

// Remover is a [Container] that can also delete files.
type Remover interface {
	Container
	// Remove deletes files and directories. One that does not exist is no error.
	Remove(ctx context.Context, files ...string) error
}

// Mirror copies single files, and deletes those that this machine no longer has.
type Mirror struct {
	// Files are paths of this machine, by their absolute paths in the container. A directory stands only for itself.
	Files map[string]string
	// WithDir calls use with a name for a directory of this machine that no container can redirect.
	WithDir func(dir string, use func(name string) error) error
}

// Into changes a container. A symbolic link to a directory there is followed, not replaced.
func (m Mirror) Into(ctx context.Context, c Remover, owner archive.Owner) error {
	var present, gone []string
	for _, target := range slices.Sorted(maps.Keys(m.Files)) {
		switch _, err := os.Lstat(m.Files[target]); {
		case target == "/":
		case err == nil:
			present = append(present, target)
		case !isGone(err):
			return err
		case !m.goesWithParent(target):
			gone = append(gone, target)
		}
	}
	for some := range slices.Chunk(gone, maxRemoved) {
		if err := c.Remove(ctx, some...); err != nil {
			return err
		}
	}
	if len(present) == 0 {
		return nil
	}
	return pipe(
		func(w io.Writer) error { return m.pack(w, present, owner) },
		func(r io.Reader) error { return c.Tar(ctx, r, nil, "-xpf", "-", "-C", "/", "--keep-directory-symlink") })
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

func (m Mirror) goesWithParent(target string) bool {
	source, changed := m.Files[path.Dir(target)]
	_, err := os.Lstat(source)
	return changed && path.Dir(target) != "/" && isGone(err)
}

func (m Mirror) pack(w io.Writer, targets []string, owner archive.Owner) error {
	out := tar.NewWriter(w)
	for _, target := range targets {
		dir, name := filepath.Split(m.Files[target])
		err := m.WithDir(dir, func(dir string) error { return add(out, dir+"/"+name, target, owner) })
		if err != nil && !isGone(err) { // its deletion is the next change
			return fmt.Errorf("copy %s: %w", m.Files[target], err)
		}
	}
	return out.Close()
}

// add writes a file, directory or symbolic link, and leaves out anything else.
func add(out *tar.Writer, source, target string, owner archive.Owner) error {
	info, err := os.Lstat(source)
	if err != nil {
		return err
	}
	h := &tar.Header{Name: target[1:], Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Uid: owner.UID, Gid: owner.GID}
	switch info.Mode().Type() {
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
		return out.WriteHeader(h)
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = os.Readlink(source); err != nil {
			return err
		}
		return out.WriteHeader(h)
	case 0:
		return addContent(out, source, h)
	}
	return nil
}

func addContent(out *tar.Writer, source string, h *tar.Header) error {
	file, err := os.OpenFile(source, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0) // it may have been replaced
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	h.Typeflag, h.Size = tar.TypeReg, info.Size()
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	n, err := io.Copy(out, io.LimitReader(file, h.Size))
	if err == nil && n < h.Size { // it was cut meanwhile, which is the next change; the other files must not be lost
		_, err = out.Write(make([]byte, h.Size-n))
	}
	return err
}
