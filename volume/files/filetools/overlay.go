package filetools

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// overlay unpacks files, directories and symbolic links over a tree. Unlike unpack, it follows the links to directories
// that are there, and leaves existing directories as they are.
func overlay(in io.Reader, dir string) error {
	owns, err := mayGiveAway()
	if err != nil {
		return err
	}
	for entries := tar.NewReader(in); ; {
		h, err := entries.Next()
		if err == io.EOF {
			_, err := io.Copy(io.Discard, in) // tar pads its archive
			return err
		} else if err != nil {
			return fmt.Errorf("read the archive: %w", err)
		}
		if !owns {
			h.Uid, h.Gid = -1, -1
		}
		name := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = makeDir(name, h.FileInfo().Mode(), h)
		} else if err = makeDir(filepath.Dir(name), 0o755, h); err == nil {
			err = replace(name, h, entries)
		}
		if err != nil {
			return err
		}
	}
}

// makeDir makes a directory and its parents for the owner of an entry, in place of any other kind of file.
func makeDir(name string, mode fs.FileMode, h *tar.Header) error {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return nil
	}
	if err := makeDir(filepath.Dir(name), 0o755, h); err != nil {
		return err
	}
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(name, 0o700); err != nil {
		return err
	}
	return cmp.Or(os.Chmod(name, mode.Perm()), os.Lchown(name, h.Uid, h.Gid))
}

// replace puts a file or link in its place by a rename, so that no program reads half of it.
func replace(name string, h *tar.Header, content io.Reader) (err error) {
	next := filepath.Join(filepath.Dir(name), ".rookery-"+strconv.Itoa(os.Getpid())+"~")
	defer os.Remove(next)
	switch h.Typeflag {
	case tar.TypeSymlink:
		err = os.Symlink(h.Linkname, next)
	case tar.TypeReg:
		err = writeFile(next, h, content)
	default:
		err = fmt.Errorf("%s is neither a file, a directory nor a symbolic link", name)
	}
	if err == nil {
		err = os.Lchown(next, h.Uid, h.Gid)
	}
	if info, absent := os.Lstat(name); err == nil && absent == nil && info.IsDir() {
		err = os.RemoveAll(name)
	}
	if err != nil {
		return err
	}
	return os.Rename(next, name)
}

func writeFile(name string, h *tar.Header, content io.Reader) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return cmp.Or(err, file.Chmod(h.FileInfo().Mode().Perm()), file.Close(), os.Chtimes(name, h.ModTime, h.ModTime))
}

// remove is rm -rf.
func remove(names []string) (err error) {
	for _, name := range names {
		if failed := os.RemoveAll(name); !errors.Is(failed, syscall.ENOTDIR) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
