package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Read makes files of an archive in a directory, and nothing outside of it, whatever the archive says. When it
// returns without an error all of it is on the disk; after an error a part may be there.
//
// As with tar, leading slashes are stripped, missing parent directories are made, and of two files with one name
// the later stays.
//
// Blocks of zeros become holes, and equal data is shared where the file system has reflinks. Files get the ACLs that the
// archive has for them and inherit none; a default ACL that dir had is removed.
func Read(ctx context.Context, r io.Reader, dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	_, err = readInto(ctx, r, root)
	return err
}

// readInto is [Read]. It returns the archive's entries for the directory itself.
func readInto(ctx context.Context, r io.Reader, root *os.Root) (own []*tar.Header, err error) {
	top, err := root.Open(".")
	if err != nil {
		return nil, err
	}
	defer top.Close()
	if err := removeDefaultACL(top); err != nil {
		return nil, err
	}
	in := reader{root: root, blocks: newBlocks(root)}
	if err := eachEntry(ctx, r, func(h *tar.Header, e *entries) error { return in.make(ctx, h, e) }); err != nil {
		return nil, err
	}
	if err := in.describeDirs(ctx, in.dirs); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(in.dirs, func(h *tar.Header) bool { return h.Name != "." }), unix.Syncfs(int(top.Fd()))
}

type reader struct {
	root   *os.Root
	blocks *blocks
	// dirs are described last: what is made in a directory changes its times, and inherits its default ACL.
	dirs     []*tar.Header
	dirBytes int // that they take in memory, about
}

// make makes the file of an entry.
func (in *reader) make(ctx context.Context, h *tar.Header, e *entries) error {
	if h.Typeflag == tar.TypeLink && h.Linkname == h.Name { // GNU tar writes that for a file that is named twice
		_, err := in.root.Lstat(h.Name)
		return err
	}
	if err := in.makeParents(h.Name); err != nil {
		return err
	}
	if _, err := in.root.Lstat(h.Name); err == nil && h.Typeflag != tar.TypeDir {
		return in.replace(ctx, h, e)
	}
	return in.create(ctx, h, e)
}

func (in *reader) create(ctx context.Context, h *tar.Header, e *entries) error {
	name := h.Name
	switch h.Typeflag {
	case tar.TypeDir:
		if err := in.root.Mkdir(name, 0o700); err != nil && !(errors.Is(err, fs.ErrExist) && in.isDir(name)) {
			return err
		}
		return in.postpone(ctx, h)
	case tar.TypeReg:
		if err := in.file(ctx, name, h.Size, e); err != nil {
			return err
		}
	case tar.TypeLink:
		return in.root.Link(h.Linkname, name)
	case tar.TypeSymlink:
		if err := in.root.Symlink(h.Linkname, name); err != nil {
			return err
		}
		return in.describeSymlink(name, h)
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock:
		if err := in.node(name, h); err != nil {
			return err
		}
	default:
		return unknownKind(h)
	}
	return in.describe(name, h)
}

func unknownKind(h *tar.Header) error {
	return fmt.Errorf("it has the tar entry type %q, which a volume cannot hold", h.Typeflag)
}

// describe gives a file or directory its owner, mode, extended attributes and time.
func (in *reader) describe(name string, h *tar.Header) error {
	// In this order: a new owner takes away bits of the mode, and capabilities.
	if err := errors.Join(in.root.Lchown(name, h.Uid, h.Gid), in.root.Chmod(name, h.FileInfo().Mode())); err != nil {
		return err
	}
	if err := setAttributes(in.root, name, attributesOf(h)); err != nil {
		return err
	}
	return in.root.Chtimes(name, h.ModTime, h.ModTime)
}

// describeSymlink gives the link itself its owner and time.
func (in *reader) describeSymlink(name string, h *tar.Header) error {
	if err := in.root.Lchown(name, h.Uid, h.Gid); err != nil {
		return err
	}
	parent, err := in.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	fd, err := unix.Openat(int(parent.Fd()), path.Base(name), unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return beneath.SetTimes(fd, h.ModTime, h.ModTime)
}

func (in *reader) isDir(name string) bool {
	info, err := in.root.Lstat(name)
	return err == nil && info.IsDir()
}

func (in *reader) file(ctx context.Context, name string, size int64, e *entries) error {
	f, err := in.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	in.blocks.recent = nil
	err = e.data(ctx, func(offset int64, chunk []byte) error { return in.blocks.write(f, name, offset, chunk) })
	if err == nil {
		err = extend(f, size)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, in.root.Remove(name))
	}
	return nil
}

// extend gives a file the hole with which it ends, if it has one.
func extend(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil || info.Size() == size {
		return err
	}
	return f.Truncate(size)
}

// node makes a pipe or a device file.
func (in *reader) node(name string, h *tar.Header) error {
	parent, err := in.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	kind := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}[h.Typeflag]
	return unix.Mknodat(int(parent.Fd()), path.Base(name), kind|0o600, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))))
}
