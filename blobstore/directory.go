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

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

// Directory is a [Store] in a directory, which has to be there: an absent one is a disk that is not mounted.
type Directory string

var _ Store = Directory("")

// Put implements [Store].
func (d Directory) Put(ctx context.Context, name string, r io.Reader, _ int64) error {
	if err := valid(name); err != nil {
		return err
	}
	f, err := renameio.NewPendingFile(filepath.Join(string(d), name), renameio.WithTempDir(string(d)), renameio.WithPermissions(0o600))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no directory %s: create it, or mount its disk", string(d))
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(f, reader{ctx, r})
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		// Whoever reads the file back gets what the disk has, not what the kernel remembers. This is only advice.
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		err = f.CloseAtomicallyReplace()
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = fmt.Errorf("there is no room left in %s: delete something there, or use a larger disk: %w", string(d), err)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), f.Cleanup())
	}
	return syncDir(string(d))
}

// Get implements [Store].
func (d Directory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	if err := valid(name); err != nil {
		return nil, err
	}
	return os.Open(filepath.Join(string(d), name))
}

// List implements [Store].
func (d Directory) List(context.Context) (all []File, err error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) || err == nil && (!info.Mode().IsRegular() || strings.HasPrefix(e.Name(), ".")) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, File{Name: e.Name(), Bytes: info.Size(), At: info.ModTime()})
	}
	return all, nil
}

// Remove implements [Store].
func (d Directory) Remove(_ context.Context, name string) error {
	if err := valid(name); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(string(d), name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func syncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// reader ends with ctx. An end that comes too early is an error of its own: [io.ErrUnexpectedEOF] means to some
// who read that the last part is a short one.
type reader struct {
	ctx context.Context
	r   io.Reader
}

var errCut = errors.New("what was to be stored ended too early")

func (r reader) Read(b []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	n, err := r.r.Read(b)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errCut
	}
	return n, err
}
