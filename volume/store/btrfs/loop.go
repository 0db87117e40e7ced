package btrfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// autoClear has the kernel detach the device when nothing uses it any more: after an unmount, or a crash before the mount.
	autoClear = 4
	// directIO bypasses the page cache of the host, which would have everything twice, and halves what an fsync takes.
	directIO = 16
	// loopBlock is what disks need at most for direct I/O. Btrfs writes nothing smaller.
	loopBlock = 4096
)

// attach is the loop device of an image, open: the one that it has, or a new one.
func attach(image *os.File) (*os.File, error) {
	if device, err := attached(image); device != nil || err != nil {
		return device, err
	}
	// Each read after a write would change the image's access time, which takes a commit of the journal below.
	flags, err := unix.FcntlInt(image.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(image.Fd(), unix.F_SETFL, flags|unix.O_NOATIME)
	}
	if err != nil {
		return nil, fmt.Errorf("turn off access times of %s: %w", image.Name(), err)
	}
	return newLoop(image, directIO)
}

// newLoop attaches a file to a free loop device, which is read-only unless the file is open for writing.
func newLoop(image *os.File, flags uint32) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("this kernel has no loop devices (try `modprobe loop`): %w", err)
	}
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: loopBlock, Info: unix.LoopInfo64{Flags: autoClear | flags}}
		copy(config.Info.File_name[:len(config.Info.File_name)-1], image.Name())
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // else somebody was faster
			return nil, fmt.Errorf("attach %s to %s: %w", image.Name(), device.Name(), err)
		}
	}
}

// attached is the loop device that an image has; nil: none.
func attached(image *os.File) (*os.File, error) {
	var stat unix.Stat_t
	if err := unix.Fstat(int(image.Fd()), &stat); err != nil {
		return nil, err
	}
	used, err := filepath.Glob("/sys/block/loop*/loop")
	if err != nil {
		return nil, err
	}
	for _, path := range used {
		device, err := os.OpenFile(filepath.Join("/dev", filepath.Base(filepath.Dir(path))), os.O_RDWR, 0)
		if err != nil {
			continue // it has just gone
		}
		info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
		if err == nil && info.Device == stat.Dev && info.Inode == stat.Ino {
			return device, nil
		}
		device.Close()
	}
	return nil, nil
}

// InUse tells whether the image in a Config's Dir is attached, in any mount namespace of this machine.
func InUse(dir string) (bool, error) {
	device, err := deviceOfImage(newPool(dir).image)
	return device != "", err
}

// deviceOfImage is the path of an image's loop device; "": it has none, or does not exist.
func deviceOfImage(path string) (string, error) {
	image, err := os.OpenFile(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	defer image.Close()
	device, err := attached(image)
	if device == nil {
		return "", err
	}
	return device.Name(), device.Close()
}

// extend makes a loop device as large as its image is now.
func extend(device *os.File) error {
	return unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0)
}
