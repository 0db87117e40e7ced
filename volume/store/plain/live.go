package plain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// quiet is how long a directory must be unchanged to be read in place. That spares a large, idle volume the copy.
const quiet = time.Hour

// Live is a directory outside any [Store] that pods may write to, such as a local volume.
type Live struct {
	Name   string // of the volume, for Freeze
	Dir    string
	Freeze shelf.Freeze // the same for all volumes; nil: no pod uses this one
	// Spool is a path on the file system of Dir that does not exist yet. It may get up to Free bytes.
	Spool string
	Free  int64
}

// Moment is a [Live] directory as it was when [Capture] ran.
type Moment struct {
	Live
	seed  maphash.Seed
	files summary
	copy  string // "": the directory is read in place
	fix   error  // what to do if the directory changes before it has been read
}

// Capture fixes one moment of several directories. Those that pods have written to lately are copied as for a snapshot.
// The others, and all if the copy fails, are read in place. The caller discards each moment.
func Capture(ctx context.Context, group []Live) (all []*Moment, err error) {
	var busy []*Moment
	for _, l := range group {
		m := &Moment{Live: l, seed: maphash.MakeSeed(), fix: errors.New("try again")}
		if m.files, err = summarize(ctx, l.Dir, m.seed); err != nil {
			return nil, err
		}
		if all = append(all, m); l.Freeze != nil && m.files.recent {
			busy = append(busy, m)
		}
	}
	if failure := copyAll(ctx, busy); failure != nil {
		for _, m := range busy {
			m.copy, m.fix = "", fmt.Errorf("stop its pod, or use a replicated volume. A copy could not be read instead: %w", failure)
			var unread error
			m.files, unread = summarize(ctx, m.Dir, m.seed)
			err = errors.Join(err, unread, m.Discard())
		}
	}
	for _, m := range all {
		if m.copy == "" && err == nil {
			err = settle(m.Dir)
		}
	}
	if err != nil {
		for _, m := range busy {
			err = errors.Join(err, m.Discard())
		}
		return nil, err
	}
	return all, nil
}

// Visit calls read with the files of the moment, or fails. If read gets the directory itself and not a copy, any change
// since the moment is an error.
func (m *Moment) Visit(ctx context.Context, read func(dir string, copied bool) error) error {
	if m.copy != "" {
		return read(m.copy, true)
	}
	unread := read(m.Dir, false)
	after, err := summarize(ctx, m.Dir, m.seed)
	if err == nil && after.sum != m.files.sum {
		err = fmt.Errorf("the files of the local volume changed while they were read: %w", m.fix)
	}
	if err != nil {
		return err // without unread, which a caller may take for a partial success
	}
	return unread
}

// Discard deletes the copy, if there is one.
func (m *Moment) Discard() error { return os.RemoveAll(m.Spool) }

// copyAll copies the files while pods write, and then those that have changed while all the pods are frozen.
func copyAll(ctx context.Context, all []*Moment) (err error) {
	if len(all) == 0 {
		return nil
	}
	var need int64 // of all so far, because they may be on one disk
	names, early := make([]string, len(all)), make([]copied, len(all))
	for i, m := range all {
		names[i], need = m.Name, need+m.files.bytes+m.files.recentBytes
		if early[i], err = m.copyEarly(ctx, need); err != nil {
			return err
		}
	}
	return shelf.Frozen(ctx, all[0].Freeze, names, func(bool) error {
		ctx, cancel := context.WithTimeoutCause(ctx, frozen, fmt.Errorf("the pod would be frozen for more than %s", frozen))
		defer cancel()
		for i, m := range all {
			m.copy = filepath.Join(m.Spool, finalCopy)
			if _, err := capture(ctx, m.Dir, m.copy, early[i]); err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
		}
		return nil
	})
}

// copyEarly copies the files while pods write, if the disk has need bytes to spare.
func (l Live) copyEarly(ctx context.Context, need int64) (early copied, err error) {
	if err := os.MkdirAll(l.Spool, 0o700); err != nil {
		return early, err
	}
	if need > l.Free && !sharesBlocks(l.Spool) {
		return early, fmt.Errorf("it needs %s on the volume's disk, which has %s to spare",
			units.BytesSize(float64(need)), units.BytesSize(float64(max(l.Free, 0))))
	}
	began := time.Now()
	if err := settle(l.Dir); err != nil {
		return early, err
	}
	early.Snapshot = earlyCopy
	early.Stamps, err = capture(ctx, l.Dir, filepath.Join(l.Spool, earlyCopy))
	// A file that has changed since then may have dirty mapped pages, which change without a new stamp.
	maps.DeleteFunc(early.Stamps, func(_ string, s stamp) bool { return began.Sub(time.Unix(s.Changed.Unix())) < tick })
	return early, err
}

// sharesBlocks reports whether a copy in dir takes no space for its data, as on XFS and btrfs.
func sharesBlocks(dir string) bool {
	var files [2]int
	for i := range files {
		fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		files[i] = fd
	}
	return unix.IoctlFileClone(files[0], files[1]) == nil
}

// summary describes all that is in a directory.
type summary struct {
	sum                uint64 // of the paths and their stamps
	recent             bool   // something has changed within [quiet]
	bytes, recentBytes int64  // on the disk
}

func summarize(ctx context.Context, dir string, seed maphash.Seed) (s summary, err error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return s, err
	}
	defer d.Close()
	type file struct {
		path string
		stamp
	}
	err = d.Walk("", func(path string, _ int, stat *unix.Stat_t) error {
		s.sum += maphash.Comparable(seed, file{path, stamp{stat.Ino, stat.Ctim}})
		s.bytes += stat.Blocks * 512
		if time.Since(time.Unix(stat.Ctim.Unix())) < quiet {
			s.recent, s.recentBytes = true, s.recentBytes+stat.Blocks*512
		}
		return context.Cause(ctx)
	})
	return s, err
}
