// Package blockstat reads how much the kernel has written to a block device. It touches no disk. The pools of volumes
// and the benchmarks call it.
package blockstat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Written is how many bytes a device has got since it appeared. device is its directory in sysfs.
func Written(device string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(device, "stat"))
	if err != nil {
		return 0, err
	}
	var other, sectors int64
	if _, err := fmt.Sscan(string(text), &other, &other, &other, &other, &other, &other, &sectors); err != nil {
		return 0, fmt.Errorf("read what was written to %s: %w", device, err)
	}
	return sectors * 512, nil
}

// WrittenBelow is [Written] for the device that has a path. The error is [os.ErrNotExist] if the file system names
// none, as btrfs, ZFS and NFS do.
func WrittenBelow(path string) (int64, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0, fmt.Errorf("find the device of %s: %w", path, err)
	}
	return Written(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev))))
}

// Daily is [WrittenBelow] a day, on average since the machine booted; 0: that is not known.
func Daily(path string) (int64, error) {
	written, err := WrittenBelow(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	var up unix.Timespec
	if err := errors.Join(err, unix.ClockGettime(unix.CLOCK_BOOTTIME, &up)); err != nil {
		return 0, err
	}
	return daily(written, time.Duration(up.Nano())), nil
}

// daily is 0 in the first hour, in which it would mostly be what the boot has written.
func daily(written int64, up time.Duration) int64 {
	if up < time.Hour {
		return 0
	}
	return int64(float64(written) * 24 / up.Hours())
}
