package blobstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Has tells whether a name is taken. The error is [fs.ErrPermission] if the store does not say, as a bucket that may
// be written and not read.
func Has(ctx context.Context, s Store, name string) (bool, error) {
	var err error
	if d, ok := s.(Directory); ok {
		_, err = os.Lstat(filepath.Join(string(d), name))
	} else if f, failed := s.Get(ctx, name); failed != nil {
		err = failed
	} else {
		err = f.Close()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// PutNew is [Store.Put] that fails with [fs.ErrExist] if [Has] finds the name taken. In a directory it also does if
// the name is taken while the file is written. Where Has is not permitted, the file is stored.
func PutNew(ctx context.Context, s Store, name string, r io.Reader, atMost int64) error {
	switch taken, err := Has(ctx, s, name); {
	case taken:
		return &fs.PathError{Op: "write", Path: name, Err: fs.ErrExist}
	case err != nil && !errors.Is(err, fs.ErrPermission):
		return err
	}
	if d, ok := s.(Directory); ok {
		return d.put(ctx, name, r, renameNew)
	}
	return s.Put(ctx, name, r, atMost)
}
