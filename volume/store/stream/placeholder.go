package stream

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// placeholder is whether something is the empty directory that a btrfs snapshot has where its source had a nested
// subvolume. Nothing can be made in it. The kernel's streams leave it out, so one copy of a snapshot may have it and
// another not; here it counts as nothing.
func placeholder(stat *unix.Stat_t) bool {
	const inode = 2 // BTRFS_EMPTY_SUBVOL_DIR_OBJECTID; elsewhere the root of a file system, which no volume is
	return kind(stat) == unix.S_IFDIR && stat.Ino == inode
}

// despitePlaceholders is tree.in, once more without the placeholders at and below the path if something is in the way.
func (t *tree) despitePlaceholders(path string, do func(dir int, name string) error) error {
	err := t.in(path, do)
	if !errors.Is(err, unix.EEXIST) && !errors.Is(err, unix.ENOTEMPTY) {
		return err
	}
	err = t.root.Walk(path, func(path string, _ int, stat *unix.Stat_t) error {
		if !placeholder(stat) {
			return nil
		}
		if err := t.in(path, rmdir); err != nil {
			return err
		}
		return beneath.ErrSkip
	})
	if err != nil {
		return err
	}
	return t.in(path, do)
}

func rmdir(dir int, name string) error { return unix.Unlinkat(dir, name, unix.AT_REMOVEDIR) }
