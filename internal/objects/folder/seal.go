package folder

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

const (
	// SealType is that of a seal in the table of mounts.
	SealType = "fuse.rookery-not-live"
	// SealVerb is the only argument with which rookery runs [SealAtBoot].
	SealVerb = "seal-folders"
)

// Seal makes each access to an attached folder fail, for root too, unless its volume is mounted there. A seal is a FUSE
// mount without a server, so it needs no process. The error is [fs.ErrNotExist] if no cover or file is at the path.
func Seal(e Entry) error {
	mounted, err := IsMounted(e)
	if err == nil && !mounted {
		err = seal(e)
	}
	if err != nil {
		return fmt.Errorf("keep programs from reading the outdated %s: %w", e.Path, err)
	}
	return nil
}

// IsMounted tells whether an entry's volume or its seal is mounted at its path.
func IsMounted(e Entry) (bool, error) {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return m.Mountpoint != e.Path || m.Source != e.Source(), false
	})
	return len(mounts) > 0, err
}

func seal(e Entry) error {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	target, err := unix.Openat2(unix.AT_FDCWD, e.Path, how)
	if err != nil {
		return err
	}
	defer unix.Close(target)
	kind := unix.S_IFREG
	if !e.File {
		kind, err = unix.S_IFDIR, unix.Fstatat(target, Notice, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return err
	}
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %v", err) // not wrapped: it is not the folder that is missing
	}
	defer unix.Close(device)
	return unix.Mount(e.Source(), fmt.Sprint("/proc/self/fd/", target), SealType, unix.MS_NOSUID|unix.MS_NODEV,
		fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0,allow_other", device, kind))
}

// SealAtBoot seals the entries of a JSON list, and calls ready. It then waits for those whose disks are mounted later.
func SealAtBoot(list io.Reader, ready func() error, log *slog.Logger) error {
	var left []Entry
	if err := json.NewDecoder(list).Decode(&left); err != nil {
		return fmt.Errorf("read the list of folders: %w", err)
	}
	table, err := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("watch the table of mounts: %w", err)
	}
	defer unix.Close(table)
	var failed error
	done := func(e Entry) bool {
		err := Seal(e)
		if errors.Is(err, fs.ErrNotExist) {
			return false
		}
		failed = errors.Join(failed, err)
		return true
	}
	left = slices.DeleteFunc(left, done)
	for _, e := range left {
		log.Info("waiting for the disk of a live folder", "path", e.Path)
	}
	for failed = errors.Join(failed, ready()); len(left) > 0; left = slices.DeleteFunc(left, done) {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}}, -1); err != nil && err != unix.EINTR {
			return errors.Join(failed, os.NewSyscallError("poll", err))
		}
	}
	return failed
}
