package btrfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// startOverlay returns a file that has the content of an image, and can be written without changing that. wait is for
// when the file is not used any more.
//
// Its server is another process, which ends by itself then. A killed process that served its own reads would hang in
// the kernel for ever.
func startOverlay(program string, image *os.File) (file *os.File, wait func() error, err error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open /dev/fuse: %w", err)
	}
	device := os.NewFile(uintptr(fd), "/dev/fuse")
	top, err := mountDetached("fuse", 0, fmt.Sprint("fd=", fd), "rootmode=100600", "user_id=0", fmt.Sprint("group_id=", os.Getgid()))
	if err != nil {
		return nil, nil, errors.Join(err, device.Close())
	}
	defer top.Close()
	server := exec.Command(program, "overlay")
	server.ExtraFiles, server.Stderr = []*os.File{device, image}, os.Stderr
	server.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is for this process
	if err := errors.Join(server.Start(), device.Close()); err != nil {
		return nil, nil, err
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	file, err = os.OpenFile(beneath.Self(int(top.Fd())), os.O_RDWR, 0)
	return file, func() error { return awaitOverlay(ended) }, err
}

// awaitOverlay waits until the server has closed the image, so that its disk can be unmounted.
func awaitOverlay(ended <-chan error) error {
	select {
	case err := <-ended:
		return err
	case <-time.After(10 * time.Second):
		return errors.New("another program still uses the loop device of the image: see `losetup`")
	}
}

// refusedError is that a file system has not taken its device or its options.
type refusedError struct {
	kind  string
	cause error
}

func (e refusedError) Error() string {
	return fmt.Sprintf("mount %s: %v (`dmesg` says more)", e.kind, e.cause)
}

// mountDetached returns the top of a new mount, which ends with its last open file. Options are KEY or KEY=VALUE.
func mountDetached(kind string, attributes int, options ...string) (*os.File, error) {
	config, err := unix.Fsopen(kind, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", kind, err)
	}
	defer unix.Close(config)
	for _, option := range options {
		if key, value, has := strings.Cut(option, "="); has {
			err = cmp.Or(err, unix.FsconfigSetString(config, key, value))
		} else {
			err = cmp.Or(err, unix.FsconfigSetFlag(config, key))
		}
	}
	if err == nil {
		err = unix.FsconfigCreate(config)
	}
	if err != nil {
		return nil, refusedError{kind, err}
	}
	top, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, attributes|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOSUID)
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", kind, err)
	}
	return os.NewFile(uintptr(top), kind), nil
}
