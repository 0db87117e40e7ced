package dirsync

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// Difference returns the first path at which two trees differ in names, types, contents or link targets; "": there is
// none. What a plain copy loses does not count: owners, modes, times and special files.
func Difference(a, b *os.File) (string, error) {
	defer runtime.KeepAlive([]*os.File{a, b}) // only their descriptors are used
	ours, unread := root(a)
	theirs, err := root(b)
	if err := cmp.Or(unread, err); err != nil {
		return "", err
	}
	err = named(".", new(comparer).same(ours, theirs))
	if at, _ := errors.AsType[fileError](err); at.err == errDiffers {
		return at.path, nil
	}
	return "", err
}

// same fails with errDiffers.
func (c *comparer) same(a, b *entry) error {
	equal, err := a.kind() == b.kind(), error(nil)
	switch {
	case !equal:
	case a.kind() == unix.S_IFDIR:
		return c.sameEntries(a, b)
	case a.kind() == unix.S_IFREG:
		equal, err = c.equal(a, b)
	default:
		ours, unread := a.target()
		theirs, failed := b.target()
		equal, err = ours == theirs, cmp.Or(unread, failed)
	}
	if !equal {
		return cmp.Or(err, errDiffers)
	}
	return err
}

func (c *comparer) sameEntries(a, b *entry) error {
	count := map[string]int{}
	for _, dir := range []*entry{a, b} {
		names, err := dir.list()
		if err != nil {
			return err
		}
		for name, kind := range names {
			if kind&^(fs.ModeDir|fs.ModeSymlink) == 0 {
				count[name]++
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(count)) {
		if count[name] == 1 {
			return named(path.Join(a.path, name), errDiffers)
		}
		err := a.with(name, func(a *entry) error { return b.with(name, func(b *entry) error { return c.same(a, b) }) })
		if err != nil {
			return err
		}
	}
	return nil
}
