package btrfs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// unfinished ends the name of an image that is being made.
const unfinished = ".new"

// pool is a btrfs file system in an image file.
type pool struct {
	log           *slog.Logger
	dir           string // has the image
	image         string
	top           string // where it is mounted
	step, reserve int64
	gauge         *gauge   // while it is watched
	elastic       *elastic // nil: the file system has what is reserved, and grows in steps
	mounted       uint64   // the device number of top
	reserved      int64    // see [layout]
	allocated     int64    // the most bytes that the image has had on the disk since it was made whole
	// cuts has the watcher of an elastic pool cut its image at once, and answer. unwatched is closed when that ends.
	cuts      chan chan<- error
	unwatched <-chan struct{}
	// stepped is called after each step of a resize. Tests cut the power there.
	stepped func(step string)
}

func newPool(dir string) *pool {
	return &pool{dir: dir, image: filepath.Join(dir, "pool.img"), top: Inside(dir), stepped: func(string) {}}
}

// openPool mounts the image of a directory on top, and makes it if there is none. nil: none is needed.
func openPool(cfg Config, top string) (*pool, error) {
	p := newPool(cfg.Dir)
	p.log, p.top, p.step, p.reserve = cfg.Log, top, cfg.Step, cfg.Reserve
	unlock, err := p.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := os.Remove(p.image + unfinished); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	_, err = os.Stat(p.image)
	if errors.Is(err, fs.ErrNotExist) {
		switch is, writable, err := onBtrfs(top); {
		case err != nil:
			return nil, err
		case is && writable:
			return nil, nil
		case is:
			return nil, fmt.Errorf("%s is on btrfs that cannot be written to", top)
		}
		err = p.create()
	}
	if err != nil {
		return nil, err
	}
	if err := p.open(); err != nil {
		return nil, err
	}
	return p, p.keepWhole() // the first call only notes what it has
}

// lock is held while the image or what it is attached to may change.
func (p *pool) lock() (unlock func() error, err error) {
	dir, err := os.Open(p.dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", p.dir, err), dir.Close())
	}
	return dir.Close, nil
}

// create makes the image. It appears as a whole or not at all.
func (p *pool) create() error {
	if err := supported(); err != nil {
		return err
	}
	host, err := hostRoom(p.dir, p.reserve)
	if err != nil {
		return err
	}
	size, err := growth(host, room{}, p.step)
	if err != nil {
		return fmt.Errorf("make %s: the disk has only %d MiB to spare: free disk space", p.image, host>>20)
	}
	half := p.image + unfinished
	f, err := os.OpenFile(half, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, size); err != nil {
		return errors.Join(fmt.Errorf("allocate %d MiB for %s: %w", size>>20, half, err), os.Remove(half))
	}
	if err := mkfs(half); err != nil {
		return errors.Join(err, os.Remove(half))
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(half, p.image); err != nil {
		return err
	}
	return at(p.dir, (*os.File).Sync)
}

// mkfs formats a new image. It tries three times: mkfs.btrfs looks at all mounts of the machine, and fails if the loop
// device of another one is detached meanwhile.
//
// Nodes of 4 KiB instead of 16 halve what an fsync writes. Two copies of the metadata survive a bad block of an SD card.
func mkfs(image string) (err error) {
	var out []byte
	for range 3 {
		out, err = exec.Command("mkfs.btrfs", "--quiet", "--force", "--nodiscard", "--label", "rookery", "--data", "single",
			"--metadata", "dup", "--nodesize", "4096", "--sectorsize", "4096", image).CombinedOutput()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("mkfs.btrfs %s: %w: %s", image, err, out)
}

// ErrUnsupported is that this machine cannot make a pool. Nothing was changed.
var ErrUnsupported = errors.New("this machine has no btrfs")

// supported looks for what a pool needs.
func supported() error {
	if _, err := exec.LookPath("mkfs.btrfs"); err != nil {
		return fmt.Errorf("%w: mkfs.btrfs is missing: install the package btrfs-progs", ErrUnsupported)
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return fmt.Errorf("%w: there are no loop devices (`modprobe loop`)", ErrUnsupported)
	}
	for _, load := range []bool{true, false} {
		known, err := os.ReadFile("/proc/filesystems")
		if err != nil {
			return err
		}
		if bytes.Contains(known, []byte("\tbtrfs\n")) {
			return nil
		}
		if load { // what it says is said below
			_ = exec.Command("modprobe", "btrfs").Run()
		}
	}
	return fmt.Errorf("%w: its kernel does not know it (`modprobe btrfs`)", ErrUnsupported)
}

// open mounts the image, if it is not mounted, and has its reservation on the disk.
func (p *pool) open() error {
	image, err := os.OpenFile(p.image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	device, err := attach(image)
	if err != nil {
		return err
	}
	defer device.Close()
	if err := p.mount(device.Name()); err != nil {
		return err
	}
	return at(p.top, func(top *os.File) error { return p.adopt(imageFiles{image, device, top, p.stepped}) })
}

// adopt finds out how much of an image is reserved. Of an elastic one, that is what it has, and at least its chunks.
func (p *pool) adopt(f imageFiles) error {
	var top, image unix.Stat_t
	all, unread := chunksOf(f.top)
	allocated, unknown := reservation(p.image, all)
	err := errors.Join(unread, unknown, unix.Fstat(int(f.top.Fd()), &top), unix.Fstat(int(f.image.Fd()), &image))
	if err != nil {
		return err
	}
	p.mounted, p.reserved = top.Dev, image.Size/loopBlock*loopBlock
	if p.step == 0 && canBeElastic(p.top) {
		p.elastic, p.reserved = &elastic{pool: p, chunks: all}, allocated
	}
	if err := whole(f.image, p.reserved); err != nil {
		return fmt.Errorf("allocate all of %s: %w: free disk space", p.image, err)
	}
	if p.elastic != nil {
		return nil
	}
	return f.resize(p.reserved, p.reserved)
}

// mount has the device at the top. Without nodiscard btrfs would give back to the host what is free in the image.
func (p *pool) mount(device string) error {
	mounted, err := isMount(p.top)
	if err != nil {
		return err
	}
	if !mounted {
		err = unix.Mount(device, p.top, "btrfs", unix.MS_NOATIME|unix.MS_NODEV|unix.MS_NOSUID, "nodiscard")
	}
	is, writable, err2 := onBtrfs(p.top)
	switch {
	case errors.Is(err, unix.ENODEV):
		return errors.New("this kernel has no btrfs (try `modprobe btrfs`)")
	case err != nil && hasBtrfs(device), err == nil && is && !writable:
		return fmt.Errorf("btrfs has made %s a %w, and programs still use that", p.image, unix.EROFS)
	case err != nil:
		return &DamagedError{Image: p.image, Err: err}
	case err2 != nil:
		return err2
	case !is:
		return fmt.Errorf("something else than %s is mounted at %s: unmount it", p.image, p.top)
	}
	return nil
}

// hasBtrfs tells whether the kernel still has the file system of a device, as after a lazy unmount.
func hasBtrfs(device string) bool {
	found, _ := filepath.Glob("/sys/fs/btrfs/*/devices/" + filepath.Base(device)) // the pattern is valid
	return len(found) > 0
}

// DamagedError is that an image is there and cannot be used. Nothing has been changed.
type DamagedError struct {
	Image string
	Err   error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("%s is damaged: %v (`dmesg` says more). A reboot helps if the disk below was full or away for a moment. "+
		"Else `mount -o ro,rescue=all %s DIRECTORY` may still show the files. To begin again without them, move the image away: copies on other peers stay", e.Image, e.Err, e.Image)
}

func (e *DamagedError) Unwrap() error { return e.Err }

// whole has a file allocated up to an offset, also after it was copied as a sparse one, and nothing behind its end, where
// a growth may have been cut off.
func whole(f *os.File, upTo int64) error {
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return err
	}
	if stat.Blocks*512 < stat.Size {
		if err := inPieces(upTo, func(from, length int64) error { return unix.Fallocate(int(f.Fd()), 0, from, length) }); err != nil {
			return err
		}
	}
	return f.Truncate(stat.Size)
}

// inPieces allocates a length bit by bit. ZFS refuses a request above its free space, whatever the file has already.
func inPieces(size int64, allocate func(from, length int64) error) error {
	const piece = 4 * growUnit
	for from := int64(0); from < size; from += piece {
		if err := allocate(from, min(piece, size-from)); err != nil {
			return err
		}
	}
	return nil
}

// keepWhole allocates the image again if it has lost blocks, as by an fstrim of the pool.
func (p *pool) keepWhole() error {
	var stat unix.Stat_t
	if err := unix.Stat(p.image, &stat); err != nil {
		return err
	}
	if has := stat.Blocks * 512; has > p.allocated-growUnit {
		p.allocated = max(p.allocated, has)
		return nil
	}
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
	if err := errors.Join(whole(image, p.reserved), unix.Fstat(int(image.Fd()), &stat)); err != nil {
		return fmt.Errorf("allocate what was trimmed from the image: %w: free disk space", err)
	}
	p.allocated = stat.Blocks * 512
	return nil
}

// isMount is whether something is mounted at a directory.
func isMount(path string) (bool, error) {
	var here, above unix.Stat_t
	err := errors.Join(unix.Stat(path, &here), unix.Stat(filepath.Dir(path), &above))
	return here.Dev != above.Dev, err
}
