package dirsync

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// Fingerprint is a hash of a tree's names, types, owners, modes and link targets, and of the sizes and modification
// times of its regular files. Sockets do not count. After a space follows the latest ctime of those files, which no copy
// shares. Fingerprints are stored, so the format must not change.
func Fingerprint(dir *os.File) (string, error) {
	defer runtime.KeepAlive(dir) // only its descriptor is used
	top, err := root(dir)
	if err != nil {
		return "", err
	}
	hash, touched := sha256.New(), int64(0)
	var add func(*entry) error
	add = func(e *entry) error {
		if e.kind() == unix.S_IFSOCK {
			return nil
		}
		target, unread := e.target()
		names, err := e.list()
		if err := cmp.Or(unread, err); err != nil {
			return err
		}
		if e.describe(hash, target); e.kind() == unix.S_IFREG {
			touched = max(touched, moment(e.Ctime).UnixNano())
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			if err := e.with(name, add); err != nil {
				return err
			}
		}
		return nil
	}
	if err := add(top); err != nil {
		return "", named(".", err)
	}
	return fmt.Sprintf("%x %d", hash.Sum(nil), touched), nil
}

// describe adds a file to a fingerprint.
func (e *entry) describe(hash io.Writer, target string) {
	fmt.Fprintf(hash, "%s\x00%s\x00%o %d %d\n", e.path, target, e.Mode, e.Uid, e.Gid)
	if e.kind() == unix.S_IFREG {
		fmt.Fprintln(hash, e.Size, e.Mtime.Sec, e.Mtime.Nsec)
	}
}
