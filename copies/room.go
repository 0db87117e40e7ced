package copies

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// errNoRoom refuses a snapshot that would take this peer's [lifecycle.Headroom].
var errNoRoom = fmt.Errorf("the rest of its disk is reserved for volumes that pods use there: %w", syscall.ENOSPC)

// spare is how many bytes copies may still take here. It is negative when primaries have grown into their headroom.
func (c *Copier) spare(all records) (bytes, headroom int64, err error) {
	room, err := c.cfg.Room()
	headroom = lifecycle.Headroom(all.sorted, c.cfg.Peer)
	return room - headroom, headroom, err
}

// crowded is [lifecycle.View.Crowded].
func (c *Copier) crowded(all records) bool {
	if c.opened() == nil {
		return false
	}
	spare, _, err := c.spare(all)
	if err != nil {
		c.cfg.Log.Warn("it is not known whether copies have to make room", "err", err)
	}
	return err == nil && spare < 0
}

// rationed is a stream that ends with [errNoRoom] before it has filled the store.
type rationed struct {
	io.Reader
	spare       func() (bytes, headroom int64, err error)
	flush       func() error // has the file system count what was written
	read, limit int64
}

func (r *rationed) Read(b []byte) (int, error) {
	if r.read >= r.limit {
		if r.read > 0 {
			if err := r.flush(); err != nil {
				return 0, err
			}
		}
		spare, headroom, err := r.spare()
		if err != nil {
			return 0, err
		}
		if spare < 0 && (r.read > 0 || -spare > headroom/4) { // a small difference may be the one that deletes files
			return 0, errNoRoom
		}
		r.limit = r.read + max(spare/8, stride) // others write too, and small files take more than their bytes
	}
	n, err := r.Reader.Read(b)
	r.read += int64(n)
	return n, err
}

// receiveWithin has the store receive a snapshot, within the room that copies may take.
func (c *Copier) receiveWithin(ctx context.Context, store volume.Snapshotter, name string, r io.Reader) (volume.Snapshot, error) {
	c.mu.Lock()
	all, began, until := c.state.records, c.now(), c.work.noRoom[name]
	c.mu.Unlock()
	if began < until {
		return volume.Snapshot{}, errNoRoom
	}
	in := &rationed{Reader: r, spare: func() (int64, int64, error) { return c.spare(all) }, flush: c.engine(name).Sync}
	if pools := c.cfg.Pools; pools != nil {
		in.flush = func() error { return pools.Sync(name) }
		in.spare = func() (int64, int64, error) {
			room, err := pools.Room(name)
			headroom := lifecycle.Headroom(all.sorted, c.cfg.Peer)
			return room - headroom, headroom, err
		}
	}
	got, err := store.Receive(ctx, name, bufio.NewReaderSize(in, 256<<10))
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.work.noRoom, name); errors.Is(err, syscall.ENOSPC) {
		c.state.memory.Of(name).NoRoom = c.now()
		c.work.noRoom[name] = c.now() + min(10*(c.now()-began), 5*time.Minute) // each attempt fills the disk in vain
		c.Changed()
	}
	return got, err
}
