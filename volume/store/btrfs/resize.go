package btrfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// layout is how far three things reach into an image, in bytes.
type layout struct {
	end      int64 // of the last chunk. Btrfs writes only to chunks, and puts a new one into the first gap
	reserved int64 // what is allocated on the host's disk
	size     int64 // of the file system, which df shows
}

// errBusy is that btrfs does not change its size during a balance.
var errBusy = errors.New("a balance is running: see `btrfs balance status`")

// imageFiles are a pool's image, its loop device and its top directory, open and locked.
type imageFiles struct {
	image, device, top *os.File
	stepped            func(step string)
}

// atTop is [at] for requests that must not reach the file system below a pool that was unmounted.
func (p *pool) atTop(do func(*os.File) error) error {
	return at(p.top, func(top *os.File) error {
		var stat unix.Stat_t
		if err := unix.Fstat(int(top.Fd()), &stat); err != nil {
			return err
		}
		if stat.Dev != p.mounted {
			return fmt.Errorf("the pool is not mounted at %s any more: restart the daemon", p.top)
		}
		return do(top)
	})
}

func (p *pool) withFiles(do func(imageFiles) error) error {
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
	return p.atTop(func(top *os.File) error { return do(imageFiles{image, device, top, p.stepped}) })
}

// change gives the image another layout. If the host refuses the reservation, the file system gets nothing beyond it
// that it does not use yet.
func (p *pool) change(from, to layout) error {
	if from == to {
		return nil
	}
	return p.withFiles(func(f imageFiles) error {
		if to.reserved < p.reserved { // to punch a hole instead could hit a chunk that btrfs has just made
			if err := f.resize(min(from.size, to.reserved), to.reserved); err != nil {
				return err
			}
			p.reserved, p.allocated = to.reserved, 0
			p.log.Info("the pool of volumes has shrunk", "image", p.image, "size", p.reserved)
		}
		refused := p.reserveUpTo(f.image, to.reserved)
		if refused != nil {
			to.size = max(p.reserved, to.end)
		}
		return errors.Join(refused, f.resize(to.size, max(to.size, p.reserved)))
	})
}

func (p *pool) reserveUpTo(image *os.File, end int64) error {
	start := p.reserved
	if end <= start {
		return nil
	}
	free, err := hostRoom(p.dir, 1)
	has, unknown := allocatedTo(p.image)
	if err = errors.Join(err, unknown); err == nil && free < end-max(start, has) {
		err = unix.ENOSPC // the attempt would leave nothing to anybody
	}
	if err == nil {
		err = inPieces(end-start, func(from, length int64) error {
			return unix.Fallocate(int(image.Fd()), 0, start+from, length)
		})
	}
	if err != nil {
		return fmt.Errorf("allocate %d MiB more: %w: free disk space", (end-start)>>20, err)
	}
	p.stepped("the allocation")
	p.reserved = end
	p.log.Info("the pool of volumes has grown", "image", p.image, "size", end)
	return nil
}

// resize sets the size of the file system and the length of its image. Btrfs does not mount an image that is too
// short, so the image is made longer first and shorter last, each on the disk before the next step.
func (f imageFiles) resize(size, length int64) error {
	info, err := f.image.Stat()
	has, unknown := deviceOf(f.top)
	if err := errors.Join(err, unknown); err != nil || int64(has.size) == size && info.Size() == length {
		return err
	}
	if size > int64(has.size) {
		if err := f.setLength(length); err != nil {
			return err
		}
		defer f.stepped("the resize of btrfs")
		return resizeTo(f.top, size)
	}
	if err := resizeTo(f.top, size); err != nil {
		return err
	}
	f.stepped("the resize of btrfs")
	var transaction uint64
	if err := cmp.Or(ioctl(f.top, ioStartCommit, &transaction), ioctl(f.top, ioWaitCommit, &transaction)); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	f.stepped("the commit")
	return f.setLength(length)
}

func (f imageFiles) setLength(length int64) error {
	if err := f.image.Truncate(length); err != nil {
		return err
	}
	f.stepped("the change of the image's length")
	if err := f.image.Sync(); err != nil {
		return err
	}
	f.stepped("the sync of the image")
	return extend(f.device)
}

func resizeTo(top *os.File, size int64) error {
	args := struct { // of requests older than volArgs
		_  int64
		to [4088]byte
	}{}
	copy(args.to[:], strconv.FormatInt(size, 10))
	err := ioctl(top, ioResize, &args)
	has, unknown := deviceOf(top)
	if err = errors.Join(err, unknown); err == nil && int64(has.size) != size {
		err = errBusy // for which the kernel has no errno
	}
	if err != nil {
		return fmt.Errorf("resize btrfs at %s: %w", top.Name(), err)
	}
	return nil
}

// allocatedTo is how many bytes of a file have blocks on its disk.
func allocatedTo(path string) (int64, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0, fmt.Errorf("look at %s: %w", path, err)
	}
	return min(stat.Blocks*512, stat.Size), nil
}
