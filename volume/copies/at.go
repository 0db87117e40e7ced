package copies

import (
	"context"
	"errors"
	"fmt"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/session"
)

// readPrefix begins the names of volumes that are there only while somebody reads them.
const readPrefix = "read-"

// Now returns the files of a volume as they are at this moment; pods may go on writing.
// Only its home has them. The caller calls done, once, when it has read them. In a [session], the moment is that of the
// first read from the volume's consistency group.
func (c *Copier) Now(ctx context.Context, name string) (path string, done func() error, err error) {
	return c.lendToReader(ctx, name, false)
}

// Snapshot is [Copier.Now] for who changes no file. The path is that of the snapshot itself, so nothing is copied, and
// a file that has not changed has the inode that it had the last time.
func (c *Copier) Snapshot(ctx context.Context, name string) (path string, done func() error, err error) {
	return c.lendToReader(ctx, name, true)
}

func (c *Copier) lendToReader(ctx context.Context, name string, readOnly bool) (
	path string, done func() error, err error) {
	if err := c.soon(ctx, func(v *lifecycle.View) error { return lifecycle.Readable(v, name) }); err != nil {
		return "", nil, fmt.Errorf("volume %s: %w", name, err)
	}
	store, err := c.Disk()
	if err != nil {
		return "", nil, err
	}
	id := session.Of(ctx)
	unread := c.sessions.Resume(id)
	if unread[name] == (clone{}) {
		err = c.cloneForReader(ctx, name, id != "", unread)
	}
	own, cloned := unread[name]
	delete(unread, name)
	done = func() error {
		c.sessions.Suspend(id, unread, func(one clone) {
			if err := store.Remove(context.Background(), one.name); err != nil {
				c.cfg.Log.Warn("could not delete a snapshot that a backup did not read", "err", err)
			}
		})
		if !cloned {
			return nil
		}
		return store.Remove(context.WithoutCancel(ctx), own.name)
	}
	switch finder := c.shelf.engine(name).Finder; {
	case err != nil:
	case finder != nil && readOnly:
		path, err = finder.Find(own.name, own.snapshot)
	default:
		if err = store.Restore(ctx, own.name, own.snapshot); err == nil {
			path, err = store.Path(own.name)
		}
	}
	if err != nil {
		return "", nil, errors.Join(err, done())
	}
	return path, done, nil
}

// cloneSnapshot gives the volume to a snapshot of the volume name. It does not restore the snapshot's files.
func cloneSnapshot(ctx context.Context, p planner, store volume.Snapshotter, name, id, to string) (string, error) {
	err := p.holding(ctx, func() error {
		l, _ := p.lookup(name)
		if id == "" && l.Files {
			taken, err := store.Snapshot(ctx, name)
			if id = taken.ID; err != nil {
				return err
			}
		} else if id == "" {
			id = l.Head.Snapshot
		}
		return store.Clone(ctx, to, name, id)
	}, name)
	return id, err
}
