package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// FIFREEZE and FITHAW of linux/fs.h.
const ioctlFreeze, ioctlThaw = 0xc0045877, 0xc0045878

var errNoDisk = errors.New("the lab's disk is not mounted there")

func (l *Lab) dataDir(host string) string   { return l.path(host, "rookery") }
func (l *Lab) diskImage(host string) string { return filepath.Join(l.mediumDir(host), "disk.img") }

// mediumDir is a file system that holds only the disk's image. While it is frozen, the disk completes no write.
func (l *Lab) mediumDir(host string) string { return l.path(host, "medium") }

// SetDisk breaks or cures the disk under a peer's data directory, in a fragile lab.
//
//   - ReadOnly: the file system aborts, as on a dying SD card. What was not synced is lost.
//   - Stalled: the device completes no write, and a sync cannot be interrupted. A crash of the host ends that.
//   - Frozen: the file system is, as for a hypervisor's snapshot. Every write waits, and the device is idle.
//   - Full: no block is free. A btrfs pool keeps the room that it has allocated.
//   - Missing: the host loses power, and boots with an empty mount point.
//   - OK ends these and [Lab.RotFile]. After ReadOnly and Missing that takes a power cycle and fsck.
func (l *Lab) SetDisk(ctx context.Context, host string, to State) error {
	if err := l.fragile(host); err != nil {
		return err
	}
	if to == OK {
		return l.cureDisk(ctx, host)
	}
	if to == Missing {
		return l.powerCycle(ctx, host, l.unmountDisk)
	}
	return l.onDisk(host, func(top int) error {
		switch to {
		case ReadOnly:
			return unix.Mount("", l.dataDir(host), "", unix.MS_REMOUNT, "abort")
		case Stalled:
			return l.onMedium(host, freezeFS)
		case Frozen:
			return freezeFS(top)
		case Full:
			return fill(filepath.Join(l.dataDir(host), "filler"))
		}
		return fmt.Errorf("it can be read-only, stalled, frozen, full, missing or ok, not %q", to)
	})
}

func freezeFS(top int) error { return unix.IoctlSetInt(top, ioctlFreeze, 0) }

func (l *Lab) onDisk(host string, do func(top int) error) error {
	return onImage(l.dataDir(host), l.diskImage(host), do)
}

func (l *Lab) onMedium(host string, do func(top int) error) error {
	return onImage(l.mediumDir(host), l.mediumDir(host)+".img", do)
}

// onImage calls do with the open directory, but only if that is on the image: never on the machine's disk.
func onImage(dir, image string, do func(top int) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("disk at %s: %w", dir, err)
		}
	}()
	top, err := os.Open(dir)
	if err != nil {
		return errors.Join(errNoDisk, err)
	}
	defer top.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(top.Fd()), &stat); err != nil {
		return err
	}
	file, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if err != nil || strings.TrimSpace(string(file)) != image {
		return errNoDisk
	}
	return do(int(top.Fd()))
}

func (l *Lab) thawDisk(host string) error {
	for _, on := range []func(string, func(int) error) error{l.onMedium, l.onDisk} {
		err := on(host, func(top int) error { return unix.IoctlSetInt(top, ioctlThaw, 0) })
		if err != nil && !errors.Is(err, errNoDisk) && !errors.Is(err, unix.EINVAL) { // EINVAL: it is not frozen
			return err
		}
	}
	return nil
}

func (l *Lab) cureDisk(ctx context.Context, host string) error {
	if err := errors.Join(l.thawDisk(host), l.cureRot(host)); err != nil {
		return err
	}
	err := l.onDisk(host, func(top int) error { return unix.Fchmod(top, 0o700) }) // a write that needs no room
	if errors.Is(err, errNoDisk) || errors.Is(err, unix.EROFS) || errors.Is(err, unix.EIO) {
		err = l.powerCycle(ctx, host, l.unmountDisk, l.mountDisk)
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(l.dataDir(host), "filler"))
}

// mountDisk makes the host's disk or checks it, and mounts it. Barriers would only cost: the machine keeps its power.
func (l *Lab) mountDisk(ctx context.Context, host string) error {
	const script = `if [ -e "$0" ]; then e2fsck -fy "$0" || [ $? = 1 ]
		else truncate -s 4G "$2.img"; mkfs.ext4 -q -N 64 -O ^has_journal "$2.img"
		mkdir -p "$2"; mount -o loop,nobarrier,noatime,noinit_itable "$2.img" "$2"
		truncate -s 3G "$0"; mkfs.ext4 -q -m 0 -b 4096 -E lazy_journal_init "$0"; fi
		mkdir -p "$1"; mount -o loop,nobarrier,noinit_itable "$0" "$1"; chmod 700 "$1"; rm -rf "$1/lost+found"`
	if err := shell(ctx, script, l.diskImage(host), l.dataDir(host), l.mediumDir(host)); err != nil {
		return fmt.Errorf("mount the disk of %s: %w", host, err)
	}
	return nil
}

// unmountDisk leaves an empty mount point, and waits until the kernel has let go of the image.
func (l *Lab) unmountDisk(ctx context.Context, host string) error {
	dir := l.dataDir(host)
	if err := unmountBelow(dir); err != nil {
		return err
	}
	// Every host that has booted since has the mount too, and loses it only with its directory.
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	return poll.Retry(ctx, time.Minute, 100*time.Millisecond, func() error {
		return shell(ctx, `used=$(losetup -j "$0"); echo "it is in use: $used"; [ -z "$used" ]`, l.diskImage(host))
	})
}
