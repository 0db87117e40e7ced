package btrfs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// room is how many bytes can still be written to a pool.
type room struct {
	data, metadata int64
	// log is what fsyncs may use until the next commit, and pinned what they have used since the last.
	log, pinned int64
}

// mustCommit is whether btrfs is in danger. Every fsync pins about 20 KiB until the next commit, which
// comes after 30 s. In a pool that was full once, btrfs may not take more room for that, although there
// is some again (Linux 6.18). Then the commit fails, and btrfs makes itself read-only, for all volumes.
func mustCommit(free room) bool { return free.pinned > free.log }

// commit begins one, and does not wait for it.
func commit(top *os.File) error { return ioctl(top, ioStartCommit, new(uint64)) }

// growUnit is what sizes are multiples of.
const growUnit = 16 << 20

// leastStep is the smallest default of [Config.Step].
const leastStep = 1 << 30

var errDiskFull = errors.New("the pool is nearly full, and the disk has no room for a larger one: delete files or snapshots")

// growth is by how many bytes the image should grow now; 0: not at all. host is what its disk has to
// spare. A step of 0 is a share of that: a large disk is a fast one, and wants more ahead.
func growth(host int64, free room, step int64) (int64, error) {
	if step == 0 {
		step = min(max(host/16, leastStep), 8<<30)
	}
	if free.data >= step/3 && free.metadata >= step/16 {
		return 0, nil
	}
	if host < step/2 { // many small steps would leave nothing to anybody
		return 0, errDiskFull
	}
	return min(step, host) / growUnit * growUnit, nil
}

// pause is how long a pool can be left alone: nobody uses up half of it meanwhile, with 1 GiB/s of data
// and 3000 fsyncs a second.
func pause(free room) time.Duration {
	seconds := min(float64(free.data)/(2<<30), float64(free.log)/(2*3000*20<<10))
	return min(max(time.Duration(seconds*float64(time.Second)), 50*time.Millisecond), longPause)
}

// longPause is the longest. It costs nothing, and soon enough finds that the disk has room again.
const longPause = 5 * time.Second

// watch grows the image when that is needed, until ctx ends.
func (p *pool) watch(ctx context.Context) {
	for failed := false; ; {
		wait, err := p.look()
		if err != nil && !failed {
			p.log.Error("the pool of volumes cannot grow", "image", p.image, "err", err)
		}
		failed = err != nil
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// look grows the image if that is needed, and says when to look again.
func (p *pool) look() (time.Duration, error) {
	free, err := p.gauge.room()
	if err != nil {
		return longPause, err
	}
	if mustCommit(free) {
		if err := at(p.top, commit); err != nil {
			return longPause, fmt.Errorf("commit: %w", err)
		}
	}
	trimmed := p.keepWhole()
	host, err := hostRoom(p.dir, p.reserve)
	if err != nil {
		return longPause, err
	}
	more, err := growth(host, free, p.step)
	if more > 0 {
		err = p.grow(more)
	}
	if err != nil {
		free.data = math.MaxInt64 // nothing can be done about it soon, but commits are still needed
	}
	return pause(free), errors.Join(trimmed, err)
}

// grow makes the image larger. Its size changes when all of the new blocks are there, so what is cut off before that never was.
func (p *pool) grow(more int64) error {
	unlock, err := p.lock()
	if err != nil {
		return err
	}
	defer unlock()
	image, err := os.OpenFile(p.image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	device, err := attached(image)
	if err != nil || device == nil {
		return errors.Join(fmt.Errorf("%s has no loop device any more: restart the daemon", p.image), err)
	}
	defer device.Close()
	if err := p.extend(image, device); err != nil { // what did not work the last time would not now
		return err
	}
	info, err := image.Stat()
	if err != nil {
		return err
	}
	if err := unix.Fallocate(int(image.Fd()), unix.FALLOC_FL_KEEP_SIZE, info.Size(), more); err != nil {
		return errors.Join(fmt.Errorf("allocate %d MiB more: %w", more>>20, err), image.Truncate(info.Size()))
	}
	if err := image.Truncate(info.Size() + more); err != nil {
		return err
	}
	if err := image.Sync(); err != nil {
		return err
	}
	if err := p.extend(image, device); err != nil {
		return err
	}
	p.log.Info("the pool of volumes has grown", "image", p.image, "size", info.Size()+more)
	return nil
}

// extend gives btrfs all of the image.
func (p *pool) extend(image, device *os.File) error {
	info, err := image.Stat()
	if err != nil {
		return err
	}
	return at(p.top, func(top *os.File) error {
		switch has, err := deviceOf(top); {
		case err != nil:
			return fmt.Errorf("look at the device of %s: %w", p.top, err)
		case int64(has.size) >= info.Size():
			return nil
		}
		args := struct { // of requests older than volArgs
			_  int64
			to [4088]byte
		}{}
		copy(args.to[:], "max")
		err := extend(device)
		if err == nil {
			err = ioctl(top, ioResize, &args)
		}
		if err != nil {
			return fmt.Errorf("resize btrfs at %s: %w", p.top, err)
		}
		return nil
	})
}
