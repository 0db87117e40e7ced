// Package btrfs keeps volumes on btrfs, with snapshots that can be sent to other machines.
//
// # Where
//
// A directory on btrfs is used as it is, and quotas are turned on for that file system. Elsewhere the
// volumes are in a pool: an image file of a file system, mounted beside it. What it uses and some more is
// allocated on the host's disk. While the store is open, the file system is as large as the host has room for, and
// the room of deleted data is given back. To make it, mkfs.btrfs is needed.
//
// # Sizes
//
// A volume that is full fails its own writers with EDQUOT, "disk quota exceeded", and nobody else.
// Files can still be deleted. The sum of all sizes may be more than there is: a pool that is full fails
// all writers with ENOSPC. Shortly before that, volumes are [Store.Rationed].
//
// Snapshots and what is being received have no limit.
//
// What only snapshots still have does not count for a volume, but takes room in the pool. What does
// count is whole extents, of up to 128 MiB: a file that was written at once, and of which small parts
// are then overwritten, comes to take twice its size. So a database wants a volume of twice its size.
//
// # What it costs
//
// An fsync takes two to four times as long as in a directory of the host. A snapshot stops the writers
// of all volumes for a moment: for the quotas, the kernel follows each extent that is near a change. That
// is 10 ms for small volumes, and one to three seconds for a database of 100,000 pages that is changed
// everywhere. So the time that Snapshot takes says how often to call it.
//
// Deleting a snapshot costs by what is there, not by what has changed: for the quotas, the kernel follows every extent
// that it shares. With 500,000 files that takes 23 s of a core, and writers wait for 10 s of them. To delete several at
// once costs more for each. A pool in which no volume has a size is spared all that: it has no quota groups.
//
// # What pods can do
//
// Any process can make a subvolume inside its volume (systemd does in /var/lib). It has no limit. Snapshots have
// its content as a plain directory, and so has a volume that was restored or moved. Each snapshot of such a volume
// looks at every file of the nested subvolumes, and each difference that is sent at every file of the volume.
//
// The kernel cannot send a path over 4096 bytes. A volume that has one is sent by comparing its files, too.
//
// Callers are package keeper, for the files, and whoever moves copies between peers.
package btrfs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Config is where the volumes are and how much of the host's disk they may take.
type Config struct {
	// Dir is on the disk that is to be used. It is made if it is missing.
	Dir string
	// Outside mounts the image in [OutsideDir], so that a walk through its disk meets no volume or snapshot.
	Outside bool
	Log     *slog.Logger
	// Step is how large the image is at first, and by how much it grows. Btrfs needs 128 MiB. Such a pool shows only
	// what is allocated, never shrinks and is not rationed. 0: it follows its data and the disk; before Linux 6.0, its
	// step is a sixteenth of what the disk has to spare, from 1 to 8 GiB.
	Step int64
	// Reserve is how many bytes of the host's disk the image leaves free when it grows; 0: a sixth of
	// the disk, which is more than the free space at which pods are evicted.
	Reserve int64
	// Freeze stops all processes of the pods that use a volume, until thaw is called. any: there are some. The error
	// of thaw may be that others have begun to use it meanwhile. It is called when one snapshot or group has several
	// subvolumes that are being written to. nil: those are taken one after the other, and not at one moment.
	Freeze func(ctx context.Context, name string) (thaw func() error, any bool, err error)
	// Settle is a command that calls [Settle] with a directory behind it. It is run if this process ends without
	// [Store.Close]. nil: the pool then stays larger than what is allocated, and a full disk can make it read-only.
	Settle []string
}

// Store is a [volume.GroupSnapshotter] and a [volume.Meter].
type Store struct {
	shelf.Shelf
	log     *slog.Logger
	freeze  shelf.Freeze // may be nil
	dir     string       // see [Config]
	top     string       // the shelf's path
	sysfs   string       // of its file system
	image   bool         // that is a pool, and has nothing but volumes
	flushes bool         // see [tryFlush]
	// keepEvery is how much of its time a receiver loses at most when it crashes. Each time btrfs commits.
	keepEvery time.Duration
	// dryRun is for how long the kernel may try a stream before it is sent.
	dryRun  time.Duration
	refused sync.Map // names of the volumes of which the kernel could not make the last stream
	staging staging
	wear    wear

	gauge     *gauge     // of a pool, else nil
	elastic   *elastic   // of a pool that can shrink, else nil
	large     int64      // bytes of metadata from which a pool may be lazy
	stalling  int64      // bytes of a volume's metadata from which its pool is lazy in spite of sizes
	counted   tally      // at the last count; only keepCount uses it
	allowance allowance  // likewise
	lastCount sync.Map   // bytes by the name of a volume, for while the kernel counts
	laziness  sync.Mutex // keeps a pool from becoming lazy just after a size was set
	switching sync.Mutex // keeps quota groups from going off just before a size is set
	meter     *meter

	rationed  atomic.Bool
	unsized   atomic.Pointer[error]
	reserve   int64        // see [Config]
	reclaimed atomic.Int64 // what the pool had been written at the last [Store.reclaim]

	stop context.CancelFunc
	done sync.WaitGroup
}

var (
	_ volume.GroupSnapshotter = (*Store)(nil)
	_ volume.Meter            = (*Store)(nil)
)

// Open finds the volumes in a directory again, or begins with none. What was half done when the
// machine or the daemon went down is taken away. One process at a time may have them open.
//
// It never puts a new pool in the place of one that is damaged: the error says what to do. The error is EROFS for a
// pool that btrfs has made read-only, until that is unmounted and nobody has its files open.
func Open(cfg Config) (*Store, error) { return openStore(cfg, countEvery) }

func openStore(cfg Config, countEvery time.Duration) (*Store, error) {
	top, err := makeTop(cfg)
	if err != nil {
		return nil, fmt.Errorf("open the pool of volumes: %w", err)
	}
	s := &Store{
		Shelf: shelf.Shelf(top), log: cfg.Log, freeze: cfg.Freeze, dir: cfg.Dir, top: top, keepEvery: time.Minute, dryRun: dryRun,
		large: largePool, stalling: largeVolume, reserve: cfg.Reserve,
	}
	p, err := openPool(cfg, s.top)
	if err != nil {
		return nil, fmt.Errorf("open the pool of volumes: %w", err)
	}
	if p == nil {
		err = at(s.top, startQuota)
	} else {
		err = at(s.top, func(f *os.File) error { _, err := recount(f); return err })
	}
	if err != nil {
		return nil, fmt.Errorf("open the pool of volumes: turn on quotas: %w", err)
	}
	if err := s.clean(); err != nil {
		return nil, fmt.Errorf("open the pool of volumes: take away what was half done: %w", err)
	}
	if s.sysfs, err = sysfs(s.top); err != nil {
		return nil, fmt.Errorf("open the pool of volumes: %w", err)
	}
	// The process before may have ended between naming a snapshot and committing that.
	err = errors.Join(tryFlush(s.top), s.Sync())
	if s.flushes = err == nil; !s.flushes {
		s.log.Warn("each look for changes syncs the whole pool, which writes more to its disk", "pool", s.top, "err", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop, s.image = stop, p != nil
	s.wear.since, s.wear.byVolume = time.Now(), map[string]activity{}
	if s.wear.before, err = s.written(); err != nil {
		s.log.Warn("it is not known what the pool is written", "pool", s.top, "err", err)
	}
	s.meter = &meter{ctx: ctx, top: s.top, readings: map[string]*reading{}}
	if p != nil {
		if p.gauge, err = openGauge(s.top); err != nil {
			stop()
			return nil, fmt.Errorf("open the pool of volumes: %w", err)
		}
		s.gauge = p.gauge
		if _, err := s.chooseLaziness(); err != nil { // watchCount tries again
			s.log.Error("the sizes of volumes may not hold", "err", err)
		}
		s.watchPool(ctx, p, shrinkAfter*countEvery, cfg.Settle)
	}
	s.done.Go(func() { s.watchCount(ctx, countEvery) })
	return s, nil
}

// watchPool returns when an elastic pool has its size, which the first pod may ask for.
func (s *Store) watchPool(ctx context.Context, p *pool, patience time.Duration, settle []string) {
	looked := make(chan struct{})
	if p.elastic != nil {
		p.elastic.store, p.elastic.shrinker = s, shrinker{patience: patience, since: time.Now()}
		s.elastic, p.cuts, p.unwatched = p.elastic, make(chan chan<- error), ctx.Done()
		p.elastic.standby = standby{command: settle, dir: p.dir}
		defer func() { <-looked }()
	}
	first := sync.OnceFunc(func() { close(looked) })
	s.done.Go(func() {
		defer p.gauge.close()
		p.watch(ctx, func(err error) { s.unsized.Store(&err); first() })
	})
}

// ResizeErr is why the pool did not get the size that it should have, at the last attempt. It does not block.
func (s *Store) ResizeErr() error {
	if err := s.unsized.Load(); err != nil && !errors.Is(*err, errDiskFull) { // which [Room] shows
		return *err
	}
	return nil
}

// Close ends what the store does by itself. The files of volumes stay where they are, for the pods that have them mounted.
// A pool shrinks to what is allocated for it, so that a full disk cannot fail their writes.
func (s *Store) Close() error {
	s.stop()
	s.done.Wait()
	s.meter.wait()
	return nil
}

// onBtrfs is whether a path is on btrfs, and whether that can be written to.
func onBtrfs(path string) (is, writable bool, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return false, false, fmt.Errorf("look at the file system of %s: %w", path, err)
	}
	return uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC, fs.Flags&unix.ST_RDONLY == 0, nil
}
