package supervise

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// settleTime is how long a directory must stay the same before it is copied, and maxSettle how often that is tried.
	settleTime, maxSettle = time.Second, 5
	// maxFiles and maxBytes keep a wrong path from filling the leader's disk.
	maxFiles, maxBytes = 50_000, 256 << 20
)

var errWritten = errors.New("it is being written; it is read when it has stayed the same for a second")

// tree is a directory that a Source names. Symbolic links in it are copied, and never followed.
type tree struct{ root *os.Root }

// walk visits all but .git and the top's lost+found, in the order of their names.
func (t tree) walk(ctx context.Context, visit func(path string, info fs.FileInfo) error) error {
	var entries, files, size int64
	err := fs.WalkDir(t.root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case entry.IsDir() && (entry.Name() == ".git" || path == "lost+found"):
			return fs.SkipDir
		case entry.Name() == ".git":
			return nil
		}
		info, err := t.root.Lstat(path)
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() {
			files, size = files+1, size+info.Size()
		} else if !info.IsDir() && info.Mode()&fs.ModeSymlink == 0 {
			return fmt.Errorf("%q is a socket, a pipe or a device: move it elsewhere", path)
		}
		if entries++; entries > maxFiles || size > maxBytes {
			return fmt.Errorf("it has more than %d files or %d MiB: name a directory that has only what is to be applied",
				maxFiles, maxBytes>>20)
		}
		return visit(path, info)
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errWritten
	case err == nil && files == 0:
		return errors.New("it has no files; if it is a mount point, mount its disk")
	}
	return err
}

// fingerprint changes with each write below the directory, also one that puts the modification time back. It opens no file.
func (t tree) fingerprint(ctx context.Context) (string, error) {
	sum := sha256.New()
	err := t.walk(ctx, func(path string, info fs.FileInfo) error {
		fmt.Fprintf(sum, "%q %v", path, info.Mode())
		if !info.IsDir() { // the times of a directory also change with .git
			fmt.Fprintln(sum, "", info.Size(), info.ModTime().UnixNano(), info.Sys().(*syscall.Stat_t).Ctim)
		}
		return nil
	})
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

// settled returns the fingerprint: at once if it is known, else when it has stayed the same for a moment.
func (t tree) settled(ctx context.Context, known string) (string, error) {
	for range maxSettle {
		now, err := t.fingerprint(ctx)
		switch {
		case errors.Is(err, errWritten):
			now = ""
		case err != nil:
			return "", err
		case now == known:
			return now, nil
		}
		if known = now; !backoff.Sleep(ctx, settleTime) {
			return "", ctx.Err()
		}
	}
	return "", errWritten
}

// archive writes a tar file. It fails if the directory does not have that fingerprint afterwards.
func (t tree) archive(ctx context.Context, w io.Writer, fingerprint string) error {
	out := tar.NewWriter(w)
	err := t.walk(ctx, func(path string, info fs.FileInfo) error { return t.add(out, path, info) })
	if now, unread := t.fingerprint(ctx); unread != nil {
		return unread
	} else if now != fingerprint {
		return errWritten
	}
	if err != nil {
		return err
	}
	return out.Close()
}

func (t tree) add(out *tar.Writer, path string, info fs.FileInfo) (err error) {
	header := &tar.Header{Name: path, Mode: int64(info.Mode().Perm()), Typeflag: tar.TypeReg, Size: info.Size()}
	switch {
	case info.IsDir():
		header.Name, header.Typeflag, header.Size = path+"/", tar.TypeDir, 0
	case !info.Mode().IsRegular():
		header.Typeflag, header.Size = tar.TypeSymlink, 0
		if header.Linkname, err = t.root.Readlink(path); err != nil {
			return err
		}
	}
	if err := out.WriteHeader(header); err != nil || header.Typeflag != tar.TypeReg {
		return err
	}
	file, err := t.root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.CopyN(out, file, header.Size)
	return err
}
