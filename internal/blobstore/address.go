package blobstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sys/unix"
)

// FreeName asks next for a name with the time in it, once a second, until the store is not known to have that name.
func FreeName(ctx context.Context, store Store, next func() (string, error)) (string, error) {
	for {
		name, err := next()
		if err != nil {
			return "", err
		}
		switch taken, err := Has(ctx, store, name); {
		case err != nil && !errors.Is(err, fs.ErrPermission):
			return "", err
		case !taken:
			return name, nil
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// NamesDirectory tells whether the address of a file is that of a directory or a bucket instead.
func NamesDirectory(address string) bool {
	store, name := Split(address)
	info, err := os.Stat(address)
	return address != "" && name == "" || strings.HasPrefix(address, scheme) && !strings.HasPrefix(store, scheme) ||
		err == nil && info.IsDir()
}

// OpenFile opens a file of this machine or in a bucket, which the caller closes. size is 0 if it is not known, as of
// a pipe.
func OpenFile(ctx context.Context, address string) (file io.ReadCloser, size int64, err error) {
	at, name := Split(address)
	store, err := Open(at)
	if err != nil {
		return nil, 0, err
	}
	if file, err = store.Get(ctx, name); err != nil {
		return nil, 0, err
	}
	return file, Size(file), nil
}

// Size is that of a file that [Store.Get] has opened; 0: it is not known.
func Size(file io.Reader) int64 {
	switch file := file.(type) {
	case *os.File:
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size()
		}
	case sized:
		return file.size
	case *minio.Object:
		if info, err := file.Stat(); err == nil {
			return info.Size
		}
	}
	return 0
}

// Uncache has the kernel drop what it remembers of a file that [Store.Get] has opened, so that a read gets what the disk
// has. It is only advice, and does nothing for a file of another machine.
func Uncache(file io.Reader) {
	if f, local := file.(*os.File); local {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
}
