package archive

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Owner is the user and group that copied files get in place of their own. A nil Owner changes nothing.
type Owner struct{ UID, GID int }

// take gives o an entry. As with chown, a program loses its setuid and setgid bits.
func (o *Owner) take(h *tar.Header) {
	if o == nil || *o == (Owner{h.Uid, h.Gid}) {
		return
	}
	if h.Uid, h.Gid = o.UID, o.GID; h.Typeflag != tar.TypeDir {
		h.Mode &^= unix.S_ISUID | unix.S_ISGID
	}
}

// Pack writes a file, link or directory under another name; with the name ".", only a directory's contents. Unlike that
// of [Write], the archive suits any tar, also BusyBox's: it has no holes and no extended attributes.
func Pack(ctx context.Context, w io.Writer, source, name string, owner *Owner) error {
	return pack(ctx, w, source, name, owner, nil)
}

// PackRoot is [Pack] for all files of this process, without what is mounted at these absolute paths. The directory of a
// mount stays, empty.
func PackRoot(ctx context.Context, w io.Writer, mounts []string) error {
	return pack(ctx, w, "/", ".", nil, mounts)
}

func pack(ctx context.Context, w io.Writer, source, name string, owner *Owner, mounts []string) error {
	t := writer{out: &output{ctx: ctx, to: w}, first: map[inode]string{}, portable: func(h *tar.Header) {
		h.Format, h.PAXRecords, h.AccessTime, h.ChangeTime = tar.FormatGNU, nil, time.Time{}, time.Time{}
		owner.take(h)
	}}
	t.Writer = tar.NewWriter(t.out)
	err := beneath.Walk(source, func(file string, fd int, stat *unix.Stat_t) error {
		mounted := file != "" && slices.Contains(mounts, "/"+file)
		if entry := path.Join(name, file); entry != "." && (!mounted || stat.Mode&unix.S_IFMT == unix.S_IFDIR) {
			if err := t.add(entry, fd, stat); err != nil {
				return fmt.Errorf("pack %s: %w", filepath.Join(source, file), err)
			}
		}
		if mounted {
			return beneath.ErrSkip
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.Close()
}

// Unpack is [Read] for a directory that is no volume: it can give all files one owner, and does not wait for the disk.
func Unpack(ctx context.Context, r io.Reader, dir string, owner *Owner) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	in := reader{root: root, blocks: newBlocks(root)}
	err = eachEntry(ctx, r, func(h *tar.Header, e *entries) error {
		owner.take(h)
		return in.make(ctx, h, e)
	})
	if err != nil {
		return err
	}
	return in.describeDirs(ctx, in.dirs)
}
