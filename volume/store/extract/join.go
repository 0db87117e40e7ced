package extract

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

var errNoOutline = errors.New("it has been deleted or replaced in the folder's hidden directory")

// join gives the copy of a hidden directory the data that an interrupted release has left in the pool.
func (c *copier) join(ctx context.Context, hidden, target *beneath.Dir) error {
	pool, err := beneath.Open(c.item.beginnings)
	if err != nil {
		return err
	}
	defer pool.Close()
	var joined size
	return pool.WalkPast("", func(path string, from int, stat *unix.Stat_t) error {
		if stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Size == 0 {
			return ctx.Err()
		}
		if outline, err := target.Stat(path); outline == nil || outline.Mode&unix.S_IFMT != unix.S_IFREG {
			return cmp.Or(err, errNoOutline)
		} else if joined.add(outline) == 0 { // another name of a file that is whole
			return nil
		}
		c.observer.Progress(stat.Blocks * 512)
		return hidden.On(path, func(outline int) error {
			return target.On(path, func(to int) error { return joinFile(ctx, from, outline, to, stat.Size) })
		})
	}, func(path string, err error) error { return cmp.Or(ctx.Err(), c.failed(target, path, err)) })
}

// joinFile writes a file's beginning into the copy of its outline, and puts back the metadata that this changes.
func joinFile(ctx context.Context, from, outline, to int, size int64) error {
	accessed, modified, unknown := beneath.Times(from)
	modified, err := mountwire.OriginalTime(beneath.Self(from), modified)
	if err := cmp.Or(unknown, err); err != nil {
		return err
	}
	err = beneath.Regular(from, os.O_RDONLY|unix.O_NOATIME, func(source *os.File) error {
		return beneath.Regular(to, os.O_WRONLY, func(target *os.File) error { return overwrite(ctx, source, target, size) })
	})
	return cmp.Or(err, beneath.CopyMeta(outline, to), beneath.SetTimes(to, accessed, modified))
}

// overwrite copies the first bytes of a file, but for its holes.
func overwrite(ctx context.Context, source, target *os.File, size int64) error {
	const step = 16 << 20 // between two looks at ctx
	info, err := target.Stat()
	if err == nil && info.Size() < size {
		err = target.Truncate(size)
	}
	if err != nil {
		return err
	}
	return beneath.Data(source, size, func(offset, length int64) (err error) {
		for end := offset + length; offset < end && err == nil; offset += step {
			_, err = io.CopyN(io.NewOffsetWriter(target, offset), io.NewSectionReader(source, offset, step), min(step, end-offset))
			err = cmp.Or(err, ctx.Err())
		}
		return err
	})
}
