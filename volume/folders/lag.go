package folders

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
)

const (
	// copyRate, in bytes a second, bounds what a file that changes all the time writes to the machine's disk.
	copyRate = 256 << 10
	// A file that is seen written to busyWrites times, without a pause of rest or an edit between them, is no configuration.
	busyWrites, rest = 4, 30 * time.Second
	// mountedLook is how often a mounted file is looked at, unless it is a database.
	mountedLook = 3 * time.Second
)

// lag is what a worker knows of a single file whose copy may not keep up with its service.
type lag struct {
	mounted  bool // the volume's file is, on the machine's
	database bool // programs on both sides need each other's locks
	recheck  bool // no pod was seen with it since the last verb, so a mount may be needless
	latest   fileops.File
	writes   int       // in a row
	written  time.Time // the last of them
	copied   time.Time // to the machine's file while that was hidden
}

func (l *lag) pause() time.Duration { return time.Duration(l.latest.Size/copyRate) * time.Second }

func (l *lag) rested(now time.Time) bool { return now.Sub(l.written) >= max(rest, l.pause()) }

// saw notes the volume's file. behind: the machine's lacks some of its writes.
func (l *lag) saw(f fileops.File, behind bool, now time.Time) {
	if l.rested(now) || f.Stamp != l.latest.Stamp {
		l.writes = 0
	}
	if behind && !f.Modified.Equal(l.latest.Modified) {
		l.writes, l.written = l.writes+1, now
	}
	l.latest = f
}

// needsMount tells whether a copy will not do while the service runs.
func (l *lag) needsMount() bool {
	return l.database || l.writes >= busyWrites || l.writes > 0 && l.latest.Size > copyRate
}

// followFile keeps an attached file current: by a copy, which editors can replace, and by a mount where that will not do.
func (w *worker) followFile(ctx context.Context, claim *v1.PersistentVolumeClaim, pair filesync.Pair) error {
	r := w.record
	w.recheck = w.flushed.Swap(false) || w.recheck
	f, err := pair.Stat(ctx)
	if err != nil {
		return errors.Join(err, w.mountFile())
	}
	behind, head := r.Base.Behind(f), headOf(pair)
	r.Written = r.Written || behind || r.Writable && bytes.HasPrefix(head, []byte("SQLite format 3\x00"))
	w.database = r.Written && bytes.Contains(head, []byte{0})
	w.saw(f, behind, time.Now())
	mount := w.needsMount() && (behind || w.mounted || !isOpen(pair)) // a program here may be creating the database
	if mount && (w.recheck || !w.mounted) {                           // after `stop`, the user may want to replace it
		user, _, err := w.users(ctx, r)
		mount, w.recheck = user != "" || err != nil, user == ""
	}
	if !mount || !behind && !w.mounted {
		switch err := w.syncFile(ctx, claim, pair); {
		case behind && errors.Is(err, fileops.ErrChanged):
			w.writes = busyWrites
		case behind && err != nil:
			return errors.Join(err, w.mountFile())
		case err != nil, !mount && !w.mounted:
			return err
		case !mount:
			w.mounted = false
			return w.mount().unbind()
		}
	}
	unmounted := w.mountFile() // first: no edit may follow
	return errors.Join(unmounted, w.followHidden(ctx, pair, behind))
}

// followHidden looks after the machine's file below the mount. It goes on copying for a program such as `tail -f` that
// has had it open since before.
func (w *worker) followHidden(ctx context.Context, pair filesync.Pair, behind bool) (err error) {
	r := w.record
	if r.Base, err = pair.Yield(ctx, r.Base); err != nil || !behind || w.database || time.Since(w.copied) < w.pause() || !isOpen(pair) {
		return err
	}
	pair.VolumeWins, w.copied = true, time.Now()
	if r.Base, err = pair.Sync(ctx, r.Base); errors.Is(err, fileops.ErrChanged) {
		return nil
	}
	return err
}

// mountFile shows the volume's file in the place of one that may be outdated.
func (w *worker) mountFile() error {
	if r := w.record; w.mounted || !r.File || !r.needsSeal() || !hasCover(r) {
		return nil
	}
	if err := w.record.save(); err != nil {
		return err
	}
	return errors.Join(w.record.Point().Seal(), w.remount())
}

// headOf is the beginning of the machine's file; nothing if that cannot be read, of which a copy tells.
func headOf(pair filesync.Pair) (head []byte) {
	_ = pair.Open(os.O_RDONLY|unix.O_NOATIME, func(f *os.File) (err error) {
		head, err = io.ReadAll(io.LimitReader(f, 512))
		return err
	})
	return head
}

// isOpen tells whether another program may have the machine's file open: only then does the kernel refuse a lease.
func isOpen(pair filesync.Pair) bool {
	return pair.Open(os.O_RDONLY, func(f *os.File) error {
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		return err
	}) != nil
}
