package bindmount

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// freezeOnly freezes some processes, thaws all others that it has frozen, and returns those that are frozen.
//
// Each goes into a control group with this name, directly below its own. So it keeps its unit and its limits, the way
// back needs no record, and its parent notices nothing, unlike with SIGSTOP. A fatal signal still ends it.
func freezeOnly(name string, wanted InUse) (frozen InUse, failed error) {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup2"))
	if len(mounts) == 0 {
		if err == nil && len(wanted) > 0 {
			err = fmt.Errorf("%s cannot be frozen: mount control groups of version 2", wanted.Names())
		}
		return nil, err
	}
	top := mounts[0]
	for _, u := range wanted {
		if err := freeze(top, name, u.PID); err == nil {
			frozen = append(frozen, u)
		} else if !isGone(err) {
			failed = errors.Join(failed, fmt.Errorf("freeze %s (%d): %w", u.Name, u.PID, err))
		}
	}
	err = filepath.WalkDir(top.Mountpoint, func(group string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == name {
			err = thaw(group, wanted)
		}
		if err != nil && !isGone(err) {
			failed = errors.Join(failed, fmt.Errorf("thaw the programs in %s: %w", group, err))
		}
		return nil
	})
	return frozen, errors.Join(failed, err)
}

// isGone tells whether a process has ended, or its control group was removed.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV)
}

// freeze does not wait: a process that is in the kernel runs none of its own code again.
func freeze(top *mountinfo.Info, name string, pid int) error {
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return err
	}
	_, own, _ := strings.Cut("\n"+string(groups), "\n0::")
	own, _, _ = strings.Cut(own, "\n")
	below, inside := strings.CutPrefix(own, top.Root)
	if !inside || strings.HasPrefix(own, "/..") {
		return fmt.Errorf("its control group %q is not in %s", own, top.Mountpoint)
	} else if filepath.Base(own) == name {
		return nil
	}
	group := filepath.Join(top.Mountpoint, below, name)
	if err := os.Mkdir(group, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := os.WriteFile(filepath.Join(group, "cgroup.freeze"), []byte("1"), 0); err != nil {
		return err
	}
	return moveProcess(pid, group)
}

func moveProcess(pid int, group string) error {
	return os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
}

// thaw moves the processes of a frozen group back, but for some, and removes it once it is empty.
func thaw(group string, except InUse) (failed error) {
	members, err := os.ReadFile(filepath.Join(group, "cgroup.procs"))
	if err != nil {
		return err
	}
	stays := false
	for _, member := range strings.Fields(string(members)) {
		pid, err := strconv.Atoi(member)
		if err != nil || pid == 0 || slices.ContainsFunc(except, func(u User) bool { return u.PID == pid }) {
			stays = true // 0 is of another process namespace
		} else if err := moveProcess(pid, filepath.Dir(group)); err != nil && !isGone(err) {
			failed = errors.Join(failed, err)
		}
	}
	if stays {
		return failed
	}
	// A process that could not be moved, or was forked just now, goes on in there.
	failed = errors.Join(failed, os.WriteFile(filepath.Join(group, "cgroup.freeze"), []byte("0"), 0))
	return errors.Join(failed, unix.Rmdir(group))
}
