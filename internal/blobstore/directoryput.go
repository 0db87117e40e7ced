package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/host/system"
)

const (
	// partialPrefix begins the name of a file while it is written.
	partialPrefix = ".rookery-partial-"
	// abandoned: a partial file that has not changed for so long is that of a writer that was killed.
	abandoned = time.Hour
)

// Put implements [Store]. It also deletes the partial files that killed writers have left, and fails before a large
// file fills the disk.
func (d Directory) Put(ctx context.Context, name string, r io.Reader, _ int64) error {
	return d.put(ctx, name, r, os.Rename)
}

// put writes a partial file, and has rename give it its name.
func (d Directory) put(ctx context.Context, name string, r io.Reader, rename func(from, to string) error) error {
	if err := valid(name); err != nil {
		return err
	}
	if _, err := mountpoint.Of(string(d), ""); errors.As(err, new(mountpoint.Unmounted)) {
		return err
	}
	f, err := os.CreateTemp(string(d), partialPrefix)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no directory %s: create it, or mount its disk", string(d))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err = errors.Join(d.fill(f, reader{ctx, r}), f.Close()); err == nil {
		err = rename(f.Name(), filepath.Join(string(d), name))
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = fmt.Errorf("there is no room left in %s: delete something there, or use a larger disk: %w", string(d), err)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(f.Name()))
	}
	return durable.SyncDir(string(d))
}

func (d Directory) fill(f *os.File, r io.Reader) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := d.removePartial(info.ModTime().Add(-abandoned)); err != nil { // by the clock of the file system
		return fmt.Errorf("delete what an earlier write has left: %w", err)
	}
	if _, err := io.Copy(f, system.WhileSpare(r, string(d))); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	Uncache(f) // for whoever reads it back
	return nil
}

// removePartial deletes the partial files that were last written before a time, except those of other users.
func (d Directory) removePartial(before time.Time) error {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), partialPrefix) || !e.Type().IsRegular() {
			continue
		}
		info, err := e.Info()
		if err == nil && info.ModTime().Before(before) {
			err = os.Remove(filepath.Join(string(d), e.Name()))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return err
}

// renameNew is a rename that fails with [fs.ErrExist] instead of replacing a file.
func renameNew(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	if !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOSYS) { // NFS and some of FUSE lack the flag
		return err
	}
	switch _, err := os.Lstat(to); {
	case err == nil:
		return fs.ErrExist
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return os.Rename(from, to)
}
