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

// crowded is [lifecycle.View.Crowded].
func (c *Copier) crowded(all records) bool {
	if c.shelf.opened() == nil {
		return false
	}
	room, err := c.cfg.Room()
	if err != nil {
		c.cfg.Log.Warn("it is not known whether copies have to make room", "err", err)
	}
	return err == nil && room < lifecycle.Headroom(all.sorted, c.cfg.Peer)
}

// rationed is a stream that ends with [errNoRoom] before it has filled the store.
type rationed struct {
	io.Reader
	room        func() (int64, error)
	headroom    int64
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
		room, err := r.room()
		if err != nil {
			return 0, err
		}
		spare := room - r.headroom                              // negative when primaries have grown into it
		if spare < 0 && (r.read > 0 || -spare > r.headroom/4) { // a small difference may be the one that deletes files
			return 0, errNoRoom
		}
		r.limit = r.read + max(spare/8, stride) // others write too, and small files take more than their bytes
	}
	n, err := r.Reader.Read(b)
	r.read += int64(n)
	return n, err
}

// receiveWithin has the store receive a snapshot, within the room that copies may take. whole is [wholeBytes].
func (rc *receiver) receiveWithin(
	ctx context.Context, store volume.Snapshotter, name string, whole int64, r io.Reader,
) (got volume.Snapshot, err error) {
	rc.mu.Lock()
	began, until := rc.now(), rc.noRoom[name]
	rc.mu.Unlock()
	if began < until {
		return volume.Snapshot{}, errNoRoom
	}
	in := &rationed{Reader: r, room: rc.cfg.Room, flush: rc.shelf.engine(name).Sync}
	rc.inspect(func(v *lifecycle.View) { in.headroom = lifecycle.Headroom(v.Records, v.Self) })
	if pools := rc.cfg.Pools; pools != nil {
		in.flush = func() error { return pools.Sync(name) }
		in.room = func() (int64, error) { return pools.Room(name) }
	}
	blocked := rc.fitsOnlyOnce(name, whole, in)
	if rc.remember(func(m lifecycle.Memories) { m.Blocked(name, blocked, rc.now()) }); blocked {
		err = errNoRoom
	} else {
		got, err = store.Receive(ctx, name, bufio.NewReaderSize(in, 256<<10))
	}
	full := errors.Is(err, syscall.ENOSPC)
	if full {
		rc.remember(func(m lifecycle.Memories) { m.Of(name).NoRoom = rc.now() })
		rc.Changed()
	}
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if delete(rc.noRoom, name); full {
		rc.noRoom[name] = rc.now() + min(10*(rc.now()-began), 5*time.Minute) // each attempt fills the disk in vain
	}
	return got, err
}

// fitsOnlyOnce tells whether all files of a volume, of so many bytes, have room only in the place of this peer's copy.
func (rc *receiver) fitsOnlyOnce(name string, whole int64, in *rationed) bool {
	if l, _ := rc.lookup(name); whole <= 0 || l.Head.Snapshot == "" {
		return false
	}
	room, err := in.room() // the stream's first read reports a failure
	lacks := whole - (room - in.headroom)
	return err == nil && lacks > 0 && lacks <= rc.used(name)
}
