package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// rotten is what a bad block begins with.
const rotten = "this block rots\n"

// RotFile damages the first block of a file in what a peer of a fragile lab has of a replicated volume: the volume or
// its copy, and their snapshots. file is VOLUME/PATH, and may have wildcards. The block changes below the file system,
// so btrfs answers EIO, and the plain store has other bytes with the same times.
func (l *Lab) RotFile(ctx context.Context, host, file string) error {
	if err := l.fragile(host); err != nil {
		return err
	}
	volume, path, _ := strings.Cut(file, "/")
	if !filepath.IsLocal(volume) || !filepath.IsLocal(path) {
		return fmt.Errorf("%q is not VOLUME/PATH", file)
	}
	first, err := l.ask(ctx, request{Verb: "pid", Host: host})
	if err != nil {
		return err
	}
	dir := fmt.Sprintf("/proc/%d/root%s", first.PID, l.VolumeDir(host)) // the pool is mounted only in the host
	return l.onDisk(host, func(int) error {
		return poll.Retry(ctx, 3*time.Second, 200*time.Millisecond, func() error { // snapshots come and go
			all, err := filepath.Glob(filepath.Join(dir, "*", volume, "*", path))
			if err == nil && len(all) == 0 {
				err = fmt.Errorf("it has no %s; `rookery volumes` lists the volumes and their peers", file)
			}
			for _, path := range all {
				err = errors.Join(err, l.rot(ctx, host, path, strings.HasPrefix(path, dir+"/pool/")), uncache(path))
			}
			return err
		})
	})
}

// rot overwrites the beginning of a file in the disk's image, and saves it as HOST/rot-OFFSET.
func (l *Lab) rot(ctx context.Context, host, path string, inPool bool) error {
	at, err := locate(path, 0)
	if err == nil && inPool {
		at, err = locateInPool(ctx, filepath.Join(l.VolumeDir(host), "pool.img"), at)
	}
	if err != nil {
		return err
	}
	return l.patchDisk(host, at, func(have []byte) ([]byte, error) {
		if string(have) == rotten { // snapshots share blocks
			return nil, nil
		}
		return []byte(rotten), os.WriteFile(l.path(host, fmt.Sprint("rot-", at)), have, 0o600)
	})
}

// cureRot restores the bad blocks that have not been overwritten since.
func (l *Lab) cureRot(host string) error {
	prefix := l.path(host, "rot-")
	all, err := filepath.Glob(prefix + "*")
	if err != nil || len(all) == 0 {
		return err
	}
	for _, saved := range all {
		at, err := strconv.ParseInt(strings.TrimPrefix(saved, prefix), 10, 64)
		if err != nil {
			return err
		}
		if err := errors.Join(l.patchDisk(host, at, func(have []byte) ([]byte, error) {
			if string(have) != rotten {
				return nil, nil
			}
			return os.ReadFile(saved)
		}), os.Remove(saved)); err != nil {
			return err
		}
	}
	// Btrfs caches no bad block.
	return filepath.WalkDir(filepath.Join(l.VolumeDir(host), "plain"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = uncache(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// patchDisk writes what change makes of the bytes at an offset of a host's disk; nil leaves them.
func (l *Lab) patchDisk(host string, at int64, change func(have []byte) ([]byte, error)) error {
	image, err := os.OpenFile(l.diskImage(host), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer image.Close()
	data := make([]byte, len(rotten))
	if _, err := image.ReadAt(data, at); err != nil {
		return err
	}
	if data, err = change(data); err == nil {
		_, err = image.WriteAt(data, at)
	}
	return err
}

// uncache has the next read of a file go to the disk.
func uncache(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// locate is where a byte of a file is on its device; on btrfs, its logical address. See linux/fiemap.h.
func locate(path string, offset int64) (int64, error) {
	const ioctlFiemap, inline = 0xc020660b, 0x200
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return 0, fmt.Errorf("sync %s: %w", path, err)
	}
	m := struct {
		start, length              int64
		_, found, wanted, _        uint32
		logical, physical, _, _, _ int64
		flags, _, _, _             uint32
	}{start: offset, length: 1, wanted: 1}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
		return 0, fmt.Errorf("find the blocks of %s: %w", path, errno)
	}
	if m.found == 0 || m.flags&inline != 0 {
		return 0, fmt.Errorf("%s has no block of its own: take a file of 4 KiB or more", path)
	}
	return m.physical + offset - m.logical, nil
}

// locateInPool is where a logical address of btrfs is on the device that has the pool's image.
func locateInPool(ctx context.Context, pool string, logical int64) (at int64, _ error) {
	out, err := exec.CommandContext(ctx, "btrfs-map-logical", "-l", fmt.Sprint(logical), "-b", "4096", pool).CombinedOutput()
	if err == nil {
		_, rest, _ := strings.Cut(string(out), fmt.Sprintf("logical %d physical ", logical))
		_, err = fmt.Sscan(rest, &at)
	}
	if err != nil {
		return 0, fmt.Errorf("btrfs-map-logical: %w: %s", err, out)
	}
	return locate(pool, at)
}
