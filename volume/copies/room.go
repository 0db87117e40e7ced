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
	if rc.resting(name) {
		return got, errNoRoom
	}
	if whole <= 0 {
		rc.remember(func(m lifecycle.Memories) { m.Blocked(name, false, rc.now()) })
	} else if err := rc.fit([]need{{Volume: name, Bytes: whole, Whole: true}}); err != nil {
		return got, err
	}
	in := &rationed{Reader: r, headroom: rc.headroom(), flush: rc.shelf.engine(name).Sync}
	in.room = func() (int64, error) { return rc.roomFor(name) }
	if pools := rc.cfg.Pools; pools != nil {
		in.flush = func() error { return pools.Sync(name) }
	}
	began := rc.now()
	got, err = store.Receive(ctx, name, bufio.NewReaderSize(in, 256<<10))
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

// resting tells whether a volume's snapshots are refused for now, because the last one has run out of room.
func (rc *receiver) resting(name string) bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.now() < rc.noRoom[name]
}

// headroom is this peer's [lifecycle.Headroom].
func (rc *receiver) headroom() (bytes int64) {
	rc.inspect(func(v *lifecycle.View) { bytes = lifecycle.Headroom(v.Records, v.Self) })
	return bytes
}

// roomFor is how many bytes more the pool may have that has a volume, or would get it.
func (j job) roomFor(name string) (int64, error) {
	if j.cfg.Pools != nil {
		return j.cfg.Pools.Room(name)
	}
	return j.cfg.Room()
}
