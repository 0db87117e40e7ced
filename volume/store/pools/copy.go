package pools

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
)

// copier copies the data of one volume to another disk.
type copier struct {
	name           string
	size           int64
	from, to       *disk
	source, target Store  // nil: it has no replicated data
	last           string // the snapshot that both have in scratch
}

// prepare does what can be done while pods write.
func (c *copier) prepare(ctx context.Context, hold Hold) (err error) {
	used, err := c.from.local.Used(c.name)
	dir := filepath.Join(c.to.dir, "local")
	if source := c.from.opened(); errors.Is(err, volume.ErrMissing) && source != nil {
		used, err = source.Used(c.name)
		c.source, dir = source, c.to.replicatedDir()
	}
	if errors.Is(err, volume.ErrMissing) {
		c.source = nil
		return nil // the index names it, and it has no data any more
	} else if err != nil {
		return err
	}
	if room, err := c.to.cfg.Room(dir); err != nil {
		return err
	} else if used > room {
		return fmt.Errorf("it takes %s, and pool %s has room for %s: free space there",
			units.BytesSize(float64(used)), c.to.name, units.BytesSize(float64(room)))
	}
	if c.source == nil {
		return nil
	}
	if c.target, err = c.to.open(true); err != nil {
		return err
	}
	err = c.tidy(ctx)
	for range 2 { // the second time, what was written during the first
		if err == nil {
			err = hold(ctx, func() error { return c.pin(ctx) })
		}
		if err == nil {
			err = c.send(ctx)
		}
	}
	return err
}

// pin clones the volume's snapshots into scratch, where they are not pruned.
func (c *copier) pin(ctx context.Context) error {
	all, err := c.source.Snapshots(c.name)
	for _, s := range all {
		err = errors.Join(err, c.source.Clone(ctx, scratch, c.name, s.ID))
	}
	return err
}

// send copies the pinned snapshots that the target lacks, each as the difference from the one before.
func (c *copier) send(ctx context.Context) error {
	all, err := c.source.Snapshots(scratch)
	if err != nil {
		return err
	}
	for _, s := range all {
		if _, err := c.target.Find(scratch, s.ID); err == nil {
			continue
		}
		if err := errors.Join(c.from.usable(), c.to.usable()); err != nil {
			return err
		}
		if err := pipe(ctx, c.source, c.target, scratch, scratch, s.ID, c.last); err != nil {
			return err
		}
		c.last = s.ID
	}
	return nil
}

// complete gives the target all of the volume, under its name.
func (c *copier) complete(ctx context.Context) error {
	if path, err := c.from.local.Path(c.name); err == nil {
		return c.copyLocal(ctx, path)
	} else if !errors.Is(err, volume.ErrMissing) {
		return err
	}
	if c.source == nil && c.from.has(c.name) || c.source != nil && (c.source != c.from.opened() || c.target != c.to.opened()) {
		return errors.New("the volume or a pool has changed meanwhile")
	} else if c.source == nil {
		return nil
	}
	var files volume.Snapshot
	_, err := c.source.Path(c.name)
	if err == nil {
		files, err = c.source.Snapshot(ctx, c.name)
	} else if errors.Is(err, volume.ErrMissing) {
		err = nil
	}
	if err == nil {
		err = errors.Join(c.pin(ctx), c.send(ctx))
	}
	all, unlisted := c.source.Snapshots(c.name)
	err = errors.Join(err, unlisted)
	for _, s := range all {
		if err == nil {
			err = c.target.Clone(ctx, c.name, scratch, s.ID)
		}
	}
	if err == nil && files.ID != "" {
		if err = c.target.Restore(ctx, c.name, files.ID); err == nil {
			err = c.target.Create(ctx, c.name, c.size)
		}
	}
	if err == nil {
		err = engine.Of(c.target).Sync()
	}
	return err
}

func (c *copier) copyLocal(ctx context.Context, path string) error {
	if err := c.to.local.Create(ctx, c.name, 0); err != nil { // its size may not have been enforced so far
		return err
	}
	to, err := c.to.local.Path(c.name)
	if err != nil {
		return err
	}
	source, err := beneath.Open(path)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := beneath.Open(to)
	if err != nil {
		return err
	}
	defer target.Close()
	if err := source.CopyTo(ctx, target, nil); err != nil {
		return fmt.Errorf("copy %s: %w", path, err)
	}
	return c.to.local.Create(ctx, c.name, c.size)
}

// tidy deletes scratch. Of a pool that is away, that is done when its store is opened again.
func (c *copier) tidy(ctx context.Context) (err error) {
	for _, d := range []*disk{c.from, c.to} {
		if store := d.opened(); store != nil && d.usable() == nil {
			err = errors.Join(err, store.Remove(ctx, scratch))
		}
	}
	return err
}

// pipe gives the volume to of one store a snapshot that the volume from of another has.
func pipe(ctx context.Context, source, target Store, from, to, id, base string) error {
	r, w := io.Pipe()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		w.CloseWithError(source.Send(ctx, from, id, base, w))
	}()
	_, err := target.Receive(ctx, to, bufio.NewReaderSize(r, 256<<10))
	r.CloseWithError(io.ErrClosedPipe)
	<-sent
	return err
}
