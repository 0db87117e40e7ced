package copies

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var errNotKept = errors.New("the kept data has been discarded, restored or moved meanwhile")

// KeptDir is a directory with kept data, for reading only. The data is not held meanwhile.
type KeptDir struct {
	Path string
	// Intact returns nil if what was read so far counts: stores rename a volume before they delete its files.
	Intact func() error
	// Close is to be called once, after the last read.
	Close func() error
}

// KeptFiles returns the kept data that has a name in this peer's stores. It writes nothing, and so works on a full disk,
// unless the data is a replica with a journal.
func (c *Copier) KeptFiles(ctx context.Context, name string) (dir KeptDir, err error) {
	var l lifecycle.Local
	c.inspect(func(v *lifecycle.View) { l = v.Local[name] })
	dir.Close = func() error { return nil }
	switch {
	case l.Kept == nil:
		err = errNotKept
	case l.About.Local:
		dir.Path, err = c.cfg.Local.Path(name)
	case l.Changes:
		dir.Path, dir.Close, err = c.replayForReader(ctx, name)
	case l.Files && (l.Writable || l.Head.Snapshot == ""): // the files may have more than the snapshot
		dir.Path, err = c.shelf.opened().Path(name)
	default:
		dir.Path, err = c.shelf.snapshotPath(name, l.Head.Snapshot)
	}
	dir.Intact = func() error {
		l, _ := c.lookup(name)
		_, err := os.Stat(dir.Path)
		if l.Kept == nil || errors.Is(err, os.ErrNotExist) {
			return errNotKept
		}
		return err
	}
	return dir, err
}

// replayForReader replays the journal of a kept replica on a clone of its head. done deletes the clone.
func (c *Copier) replayForReader(ctx context.Context, name string) (path string, done func() error, err error) {
	store, own := c.shelf.opened(), readerName()
	done = func() error { return store.Remove(context.WithoutCancel(ctx), own) }
	err = c.holding(ctx, func() error {
		l, _ := c.lookup(name)
		if l.Kept == nil {
			return errNotKept
		}
		err := store.Clone(ctx, own, name, l.Head.Snapshot)
		if err == nil {
			err = store.Restore(ctx, own, l.Head.Snapshot)
		}
		if err == nil {
			path, err = store.Path(own)
		}
		if err == nil {
			err = c.mirrored.replay(ctx, name, path)
		}
		return err
	}, name)
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("replay the last writes of the kept data: %w", err), done())
	}
	return path, done, nil
}
