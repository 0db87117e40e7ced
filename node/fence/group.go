package fence

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Kill implements Machine. It spares conmon, which tells Podman how the containers ended.
func (System) Kill(group string) (left int, err error) {
	// Conmon is in the group and can begin no container any more: not the one either that Podman, which stood
	// still, was told to start long ago.
	if err := bar(group); err != nil {
		return 0, err
	}
	err = eachProcess(group, func(pid int) error {
		if name, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm"); err != nil || strings.TrimSpace(string(name)) == "conmon" {
			return nil
		}
		left++
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
		return nil
	})
	if err != nil {
		return left, err
	}
	// With version 1 of control groups, a frozen process dies only when it is thawed.
	return left, freezerOf(group).thawAll()
}

// eachProcess calls do for the processes of a control group and below, until it fails. A group that is gone has none.
func eachProcess(group string, do func(pid int) error) error {
	return filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "cgroup.procs" {
			return unlessGone(err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return unlessGone(err)
		}
		for _, line := range strings.Fields(string(text)) {
			if pid, err := strconv.Atoi(line); err == nil && pid > 1 { // 0: of another process namespace
				if err := do(pid); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// bar lets no new processes begin in a control group and below; those that are there stay. A group that is gone,
// or of a kernel that does not count, is left alone.
func bar(group string) error {
	return unlessGone(setControl(filepath.Join(group, "pids.max"), "0"))
}

// setControl writes a file of a control group.
func setControl(path, value string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
		return nil
	}
	return err
}
