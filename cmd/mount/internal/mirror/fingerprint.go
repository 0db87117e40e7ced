package mirror

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Fingerprint is a hash of a tree's names, types, owners, modes and link targets, and of the sizes and modification
// times of its regular files. Sockets do not count. That of an empty directory begins with "empty".
// Fingerprints are stored, so the format must not change.
func Fingerprint(dir *os.File) (string, error) {
	top, err := root(dir)
	if err != nil {
		return "", err
	}
	hash, prefix := sha256.New(), "empty-"
	var add func(*entry) error
	add = func(e *entry) error {
		if e.kind() == unix.S_IFSOCK {
			return nil
		}
		if e != top {
			prefix = ""
		}
		target, unread := e.target()
		names, err := e.list()
		if err := cmp.Or(unread, err); err != nil {
			return err
		}
		fmt.Fprintf(hash, "%s\x00%s\x00%o %d %d\n", e.path, target, e.Mode, e.Uid, e.Gid)
		if e.kind() == unix.S_IFREG {
			fmt.Fprintln(hash, e.Size, e.Mtime.Sec, e.Mtime.Nsec)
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
	return fmt.Sprintf("%s%x", prefix, hash.Sum(nil)), nil
}
