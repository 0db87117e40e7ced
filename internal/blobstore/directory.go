package blobstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Directory is a [Store] in a directory, which has to be there: an absent one is a disk that is not mounted.
type Directory string

var _ Store = Directory("")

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
