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

	"github.com/rundigitalplatform/rookery/volume/beneath"
	"github.com/rundigitalplatform/rookery/volume/shelf"
)

// quiet is how long a directory must be unchanged to be read in place. That spares a large, idle volume the copy.
const quiet = time.Hour

// Live is a directory outside any [Store] that pods may write to, such as a local volume.
type Live struct {
	Name   string // of the volume, for Freeze
	Dir    string
	Freeze shelf.Freeze // nil: no pod uses the volume
	// Spool is a path on the file system of Dir that does not exist yet. It may get up to Free bytes.
	Spool string
	Free  int64
}

// Visit calls read with the files as they are at one moment, or fails. A directory that pods have written to lately
// is copied as for a snapshot, and read gets the copy. Otherwise, and if the copy fails, read gets the directory
// itself, and any change during that call is an error.
func (l Live) Visit(ctx context.Context, read func(dir string, copied bool) error) (err error) {
	seed := maphash.MakeSeed()
	before, err := summarize(ctx, l.Dir, seed)
	if err != nil {
		return err
	}
	fix := errors.New("try again")
	if l.Freeze != nil && before.recent {
		path, failure := l.copy(ctx, before)
		if failure == nil {
			return errors.Join(read(path, true), os.RemoveAll(l.Spool))
		}
		fix = fmt.Errorf("stop its pod, or use a replicated volume. A copy could not be read instead: %w", failure)
		if err := os.RemoveAll(l.Spool); err != nil {
			return err
		}
		if before, err = summarize(ctx, l.Dir, seed); err != nil {
			return err
		}
	}
	if err := settle(l.Dir); err != nil {
		return err
	}
	unread := read(l.Dir, false)
	after, err := summarize(ctx, l.Dir, seed)
	if err == nil && after.sum != before.sum {
		err = fmt.Errorf("the files of the local volume changed while they were read: %w", fix)
	}
	if err != nil {
		return err // without unread, which a caller may take for a partial success
	}
	return unread
}

// copy copies the files while pods write, and then those that have changed while the pods are frozen.
func (l Live) copy(ctx context.Context, files summary) (path string, err error) {
	if err := os.MkdirAll(l.Spool, 0o700); err != nil {
		return "", err
	}
	if need := files.bytes + files.recentBytes; need > l.Free && !sharesBlocks(l.Spool) {
		return "", fmt.Errorf("it needs %s on the volume's disk, which has %s to spare",
			units.BytesSize(float64(need)), units.BytesSize(float64(max(l.Free, 0))))
	}
	early, path := copied{Snapshot: earlyCopy}, filepath.Join(l.Spool, finalCopy)
	began := time.Now()
	if err := settle(l.Dir); err != nil {
		return "", err
	}
	if early.Stamps, err = capture(ctx, l.Dir, filepath.Join(l.Spool, earlyCopy)); err != nil {
		return "", err
	}
	// A file that has changed since then may have dirty mapped pages, which change without a new stamp.
	maps.DeleteFunc(early.Stamps, func(_ string, s stamp) bool { return began.Sub(time.Unix(s.Changed.Unix())) < tick })
	return path, shelf.Frozen(ctx, l.Freeze, []string{l.Name}, func(bool) error {
		ctx, cancel := context.WithTimeoutCause(ctx, frozen,
			fmt.Errorf("the pod would be frozen for more than %s", frozen))
		defer cancel()
		if _, err := capture(ctx, l.Dir, path, early); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		return nil
	})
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
