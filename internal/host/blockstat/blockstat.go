// Package blockstat reads how much the kernel has written to a block device. It touches no disk. The pools of volumes
// and the benchmarks call it.
package blockstat

import (
	"fmt"
	"os"
	"path/filepath"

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
