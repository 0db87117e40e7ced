package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/tick"
)

const (
	// scarce is less free space than a peer should have that leads or votes. Above [reserve] there is time to give
	// both away while all can still be written; rookery check wants as much for a new peer.
	scarce = 4 * reserve
	// ample is the free space at which a nearly full disk is one no more, after it was there for ampleFor: images
	// that come and go must not move leadership to and fro.
	ample    = 2 * scarce
	ampleFor = time.Minute
	// diskInterval is how often the free space is looked at, which costs microseconds.
	diskInterval = 2 * time.Second
)

// disk remembers whether one is nearly full.
type disk struct {
	full  bool
	ample time.Time // since when there has been ample space on a full one; zero: there is not
}

func (d *disk) observe(free uint64, now time.Time) {
	switch {
	case free < scarce:
		*d = disk{full: true}
	case !d.full:
	case free < ample:
		d.ample = time.Time{}
	case d.ample.IsZero():
		d.ample = now
	case now.Sub(d.ample) >= ampleFor:
		*d = disk{}
	}
}

// WatchDisk looks every two seconds whether the disk under the log is nearly full, and tells it each time. That begins
// with less than 64 MB of free space, and ends when 128 MB have been free for a minute. Until it begins, 16 MB are set
// aside for the log, with which the peer takes part for some time when nothing is left. It returns nil when ctx ends.
func (r *Replicated) WatchDisk(ctx context.Context, tell func(full bool)) error {
	var d disk
	set := aside{path: filepath.Join(r.cfg.Dir, logFile)}
	for {
		before := d.full
		d.observe(r.cfg.Free(r.cfg.Dir), time.Now())
		switch {
		case d.full && !before:
			r.cfg.Logger.Warn("the disk is nearly full: this peer leads and votes only if no other can", "dir", r.cfg.Dir)
		case before && !d.full:
			r.cfg.Logger.Info("the disk has room again", "dir", r.cfg.Dir)
		}
		if !d.full {
			if err := set.keep(); err != nil {
				r.cfg.Logger.Warn("no space is set aside for the log", "err", err)
			}
		}
		tell(d.full)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(tick.Next(diskInterval)):
		}
	}
}

// aside is space on the disk that belongs to the log file, beyond its end and in its holes, and so to nobody else.
type aside struct {
	path string
	size int64 // of the file when it was last done
}

// keep sets [reserve] aside again when the file has grown. A file system that cannot do that is none the worse for it.
func (a *aside) keep() error {
	info, err := os.Stat(a.path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == a.size {
		return nil // the store has yet to begin, or nothing is new
	}
	if err != nil || rewrites(a.path) {
		return err
	}
	f, err := os.OpenFile(a.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	a.size = info.Size()
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, a.size+reserve)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil
	}
	if err != nil {
		err = fmt.Errorf("allocate %s: %w", a.path, err)
	}
	return errors.Join(err, f.Close())
}

// left is how much is set aside beyond the end of the log file.
func (a *aside) left() int64 {
	var st unix.Stat_t
	if unix.Stat(a.path, &st) != nil {
		return 0
	}
	return st.Blocks*512 - st.Size
}

// rewrites tells whether a file system writes changed blocks elsewhere, and so needs space for them whatever a file has.
func rewrites(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC
}

// Writable tells whether this peer can put at least a few small entries into its log. A leader that tries although it
// cannot is none any more.
func (r *Replicated) Writable() bool {
	set := aside{path: filepath.Join(r.cfg.Dir, logFile)}
	return r.room() == nil || set.left() >= 1<<20
}
