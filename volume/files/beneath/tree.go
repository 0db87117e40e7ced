package beneath

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// CopyTo copies all that is in the directory, as [Copy] does, into an empty one. Hard links stay hard links. What
// goes meanwhile is left out.
//
// earlier may be nil. It is called for everything that is found, and may return directories that have an equal file
// at the same path: that gets another name instead of being copied.
func (d *Dir) CopyTo(ctx context.Context, target *Dir, earlier func(path string, stat *unix.Stat_t) []*Dir) error {
	return d.CopyPast(ctx, target, earlier, stop)
}

// inode identifies a file. The subvolumes of a btrfs each have their own numbers.
type inode struct{ device, number uint64 }

// CopyPast is [Dir.CopyTo] for a damaged tree, with failed as in [Dir.WalkPast]. A file that has failed may be left in
// part.
func (d *Dir) CopyPast(ctx context.Context, target *Dir, earlier func(string, *unix.Stat_t) []*Dir, failed Failed) error {
	first := map[inode]string{} // a name of each inode that has several
	var dirs []string
	err := d.WalkPast("", func(path string, fd int, stat *unix.Stat_t) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var equal []*Dir
		if earlier != nil {
			equal = earlier(path, stat)
		}
		if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			if dirs = append(dirs, path); path == "" {
				return nil
			}
			return target.In(path, func(dir int, name string) error { return unix.Mkdirat(dir, name, 0o700) })
		}
		if id := (inode{stat.Dev, stat.Ino}); stat.Nlink > 1 {
			if name, linked := first[id]; linked {
				return target.Link(name, path)
			}
			first[id] = path
		}
		return target.In(path, func(dir int, name string) error {
			for _, other := range equal {
				if other.In(path, func(from int, _ string) error { return unix.Linkat(from, name, dir, name, 0) }) == nil {
					return nil // else it has too many names
				}
			}
			return Copy(ctx, fd, dir, name)
		})
	}, failed)
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(dirs) { // what is made in a directory changes its times
		err := d.On(path, func(from int) error {
			return target.On(path, func(to int) error { return CopyMeta(from, to) })
		})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			if err := failed(path, err); err != nil {
				return err
			}
		}
	}
	return nil
}
