package extract

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// Observer is told how the copy of an item goes. Both fields are required.
type Observer struct {
	Progress func(bytes int64)            // that are about to be copied
	Failed   func(path string, err error) // in the volume; the rest is still copied
}

// Write copies an item's files, with their owners, modes, times, extended attributes, hard links and holes. They get
// the name of its target only when all are on the disk. Until then, and after an error, it ends in [contents.Incomplete].
func (o *Output) Write(ctx context.Context, item *Item, observer Observer) error {
	if item.Fault != "" {
		return errors.New(item.Fault)
	}
	if err := o.checkFree(item); err != nil {
		return err
	}
	c := copier{item: item, observer: observer}
	err := o.makeParents(item.Target)
	if err == nil {
		err = o.top.In(item.Target, func(dir int, name string) error { return c.write(ctx, dir, name) })
	}
	switch {
	case err != nil && c.begun:
		return fmt.Errorf("%w. What was copied is in %s", err, o.Path(item.Target+contents.Incomplete))
	case err != nil:
		return fmt.Errorf("create %s: %w", o.Path(item.Target), err)
	}
	return nil
}

// copier writes one item.
type copier struct {
	item     *Item
	observer Observer
	begun    bool // its directory is made
	failures int
}

func (c *copier) write(ctx context.Context, dir int, name string) error {
	half := name + contents.Incomplete
	if err := unix.Mkdirat(dir, half, 0o700); err != nil {
		return err
	}
	c.begun = true
	fd, err := unix.Openat(dir, half, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := cmp.Or(c.copy(ctx, beneath.Self(fd)), unix.Syncfs(fd), c.verdict()); err != nil {
		return err
	}
	if c.item.File && isSingle(beneath.Self(fd)) {
		err = renameNew(fd, contents.ClaimedFile, dir, name)
		if err == nil {
			err = unix.Unlinkat(dir, half, unix.AT_REMOVEDIR)
		}
	} else {
		err = renameNew(dir, half, dir, name)
	}
	return cmp.Or(err, durable.SyncDir(beneath.Self(dir)))
}

func (c *copier) copy(ctx context.Context, to string) error {
	source, err := beneath.Open(c.item.dir)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := beneath.Open(to)
	if err != nil {
		return err
	}
	defer target.Close()
	var size size
	progress := func(_ string, stat *unix.Stat_t) []*beneath.Dir { c.observer.Progress(size.add(stat)); return nil }
	err = source.CopyPast(ctx, target, progress, func(path string, err error) error {
		return cmp.Or(ctx.Err(), c.failed(target, path, err))
	})
	if err == nil && c.item.beginnings != "" {
		err = c.join(ctx, source, target)
	}
	if err == nil && c.item.changes != nil {
		err = c.item.changes.Replay(ctx, to)
	}
	if err == nil && archive.Staged(to) { // an import into the volume was interrupted
		err = archive.Settle(to)
	}
	return err
}

// failed reports a file and goes on, unless no other could be written either.
func (c *copier) failed(target *beneath.Dir, path string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.EROFS) {
		return err
	}
	c.failures++
	if stat, _ := target.Stat(path); errors.Is(err, unix.EIO) && stat != nil && stat.Mode&unix.S_IFMT == unix.S_IFREG {
		// It has zeros from the damage on.
		err = errors.Join(err, target.In(path, func(dir int, name string) error {
			return renameNew(dir, name, dir, name+contents.Incomplete)
		}))
	}
	c.observer.Failed(path, err)
	return nil
}

// verdict is why a copy that has ended is not whole.
func (c *copier) verdict() error {
	if c.failures > 0 {
		return fmt.Errorf("%d of its files and directories could not be copied whole", c.failures)
	}
	return c.item.doubt
}

// isSingle tells whether a directory has only the file of a single file's volume.
func isSingle(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) == 1 && entries[0].Name() == contents.ClaimedFile
}

// renameNew replaces nothing. On a file system that lacks the flag, the kernel has found the name free by then.
func renameNew(fromDir int, from string, toDir int, to string) error {
	err := unix.Renameat2(fromDir, from, toDir, to, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) {
		return unix.Renameat(fromDir, from, toDir, to)
	}
	return err
}
