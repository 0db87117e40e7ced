// Package blobstore keeps files outside of the cluster: in a directory (a USB disk, an NFS mount) or in
// an S3 bucket. What belongs into them is the caller's matter.
package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"
)

// Store is a place for files, which it calls by their names. Names have no slashes, and do not begin with a
// dot. Its methods may be called concurrently.
type Store interface {
	// Put stores what r has until its end, or nothing: a file is there whole or not at all. It takes the place of
	// one that has the name already. atMost is how many bytes are expected at most: it tunes
	// the transfer, and is no limit.
	Put(ctx context.Context, name string, r io.Reader, atMost int64) error
	// Get reads a file, which the caller closes. The error is [fs.ErrNotExist] if there is none, and
	// [fs.ErrPermission] if it may not be read.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List are the files, by name.
	List(ctx context.Context) ([]File, error)
	// Remove deletes a file. Idempotent.
	Remove(ctx context.Context, name string) error
}

// File is one that is in a [Store].
type File struct {
	Name  string
	Bytes int64
	At    time.Time // when it was stored
}

// scheme begins the address of a bucket.
const scheme = "s3://"

// Open returns the store at an address: s3://BUCKET/PREFIX (see [OpenS3]), or a directory.
func Open(address string) (Store, error) {
	switch {
	case address == "":
		return nil, errors.New("an address is missing: name a directory, or s3://BUCKET/PREFIX")
	case strings.HasPrefix(address, scheme):
		return OpenS3(address)
	case strings.Contains(address, "://"):
		return nil, fmt.Errorf("%s is neither a directory nor s3://BUCKET/PREFIX", address)
	}
	if host, _, remote := strings.Cut(address, ":/"); remote && !strings.Contains(host, "/") {
		if _, err := os.Stat(address); err != nil {
			return nil, fmt.Errorf("%s is not a local path: run this on %s, without the %q", address, host, host+":")
		}
	}
	return Directory(address), nil
}

// OrOpen returns store, or if that is nil the one at an address.
func OrOpen(store Store, address string) (Store, error) {
	if store != nil {
		return store, nil
	}
	return Open(address)
}

// Split takes the name of a file off an address.
func Split(address string) (store, name string) {
	query := ""
	if i := strings.IndexByte(address, '?'); i >= 0 && strings.HasPrefix(address, scheme) {
		address, query = address[:i], address[i:]
	}
	i := strings.LastIndexByte(address, '/')
	switch {
	case i < 0:
		return ".", address
	case i == 0:
		return "/", address[1:]
	}
	return address[:i] + query, address[i+1:]
}

// Join is the address of a file in a store: the inverse of [Split].
func Join(store, name string) string {
	query := ""
	if i := strings.IndexByte(store, '?'); i >= 0 && strings.HasPrefix(store, scheme) {
		store, query = store[:i], store[i:]
	}
	return strings.TrimSuffix(store, "/") + "/" + name + query
}

func valid(name string) error {
	if name == "" || strings.HasPrefix(name, ".") || strings.ContainsAny(name, "/\x00") {
		return fmt.Errorf("%q is no name of a file: %w", name, fs.ErrInvalid)
	}
	return nil
}
