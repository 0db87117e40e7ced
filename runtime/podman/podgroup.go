package podman

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The control groups below which Podman puts pods, if it manages them itself and if systemd does.
const (
	cgroupfsParent = "/libpod_parent"
	systemdParent  = "machine.slice"
)

// A pod without an infra container gets the control group that Podman would give one with it.
func cgroupfsGroup(podID string) string { return cgroupfsParent + "/" + podID }
func systemdGroup(podID string) string  { return "/" + systemdParent + "/" + sliceName(podID) }
func sliceName(podID string) string     { return "machine-libpod_pod_" + podID + ".slice" }

// create makes a pod's control group. parent is Podman's for that pod, and tells who manages control groups.
func (g *cgroups) create(ctx context.Context, parent, podID string) error {
	group := cgroupfsGroup(podID)
	switch parent {
	case systemdParent:
		group = systemdGroup(podID)
		if err := startSlice(ctx, sliceName(podID), g.v2); err != nil {
			return err
		}
		if _, err := os.Stat(g.mounts.spent + group); err != nil {
			return fmt.Errorf("find the control group of a new slice: %w", err)
		}
	case cgroupfsParent:
		if err := g.delegate(); err != nil {
			return err
		}
	default:
		return fmt.Errorf("podman has its pods in the unknown control group %q", parent)
	}
	for _, mount := range []string{g.mounts.memory, g.mounts.cpu, g.mounts.pids, g.mounts.freezer, g.mounts.spent} {
		if mount != "" {
			if err := os.MkdirAll(mount+group, 0o755); err != nil {
				return err
			}
		}
	}
	return nil
}

// delegate enables the controllers of version 2 for the groups below cgroupfsParent.
func (g *cgroups) delegate() error {
	if !g.v2 {
		return nil
	}
	root := g.mounts.spent
	if err := os.MkdirAll(root+cgroupfsParent, 0o755); err != nil {
		return err
	}
	var enable []string
	u := g.unenforced
	for name, lacking := range map[string]bool{"+cpu": u.CPUShares, "+memory": u.Memory, "+pids": u.Processes} {
		if !lacking {
			enable = append(enable, name)
		}
	}
	value := strings.Join(enable, " ")
	return apply([]setting{
		{path: root + "/cgroup.subtree_control", value: value},
		{path: root + cgroupfsParent + "/cgroup.subtree_control", value: value},
	})
}

// ofPinned finds the control group that create has made.
func (g *cgroups) ofPinned(podID string) (where, error) {
	for group, suffix := range map[string]string{cgroupfsGroup(podID): "", systemdGroup(podID): ".scope"} {
		if _, err := os.Stat(g.mounts.spent + group); err == nil {
			return everywhere(group + "/libpod-" + podID + suffix), nil
		}
	}
	return where{}, errNoGroup
}

// barred tells whether a pod's control group admits no processes.
func (g *cgroups) barred(at where) bool {
	dir := g.pod(g.mounts.pids, at.pids)
	most, err := number(dir + "/pids.max") // "max" is no number
	return dir != "" && err == nil && most == 0
}

// remove removes the control groups of a pod that is gone. Podman does that for a pod with an infra container, but
// forgets the hierarchies that have no controllers of its own.
func (g *cgroups) remove(ctx context.Context, podID string) error {
	if _, err := os.Stat(g.mounts.spent + systemdGroup(podID)); err == nil {
		if err := stopSlice(ctx, sliceName(podID)); err != nil {
			return err
		}
	}
	const killTime = 10 * time.Second // for processes that were sent SIGKILL to end
	ctx, cancel := context.WithTimeout(ctx, killTime)
	defer cancel()
	var errs []error
	for _, mount := range g.all {
		errs = append(errs, removeGroup(ctx, mount+cgroupfsGroup(podID)), removeGroup(ctx, mount+systemdGroup(podID)))
	}
	return errors.Join(errs...)
}

// removeGroup removes a control group and those below it. As Podman does, it kills what is still there: the processes
// that conmon starts to clean up after containers, which are removed by now.
func removeGroup(ctx context.Context, dir string) error {
	for {
		err := unix.Rmdir(dir)
		if err == nil || gone(err) {
			return nil
		}
		if err != unix.EBUSY || ctx.Err() != nil {
			return &fs.PathError{Op: "remove", Path: dir, Err: err}
		}
		if err := emptyGroup(ctx, dir); err != nil && !gone(err) {
			return err
		}
		if unix.Rmdir(dir) == unix.EBUSY {
			time.Sleep(lookForEnd)
		}
	}
}

// emptyGroup kills the processes of a control group, and removes the groups below it.
func emptyGroup(ctx context.Context, dir string) error {
	pids, err := members(dir, "cgroup.procs")
	if err != nil {
		return err
	}
	for _, text := range pids {
		if pid, err := strconv.Atoi(text); err == nil && pid > 1 { // 0: of another PID namespace
			_ = unix.Kill(pid, unix.SIGKILL) // one that stays keeps the group busy
		}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && err == nil {
			err = removeGroup(ctx, filepath.Join(dir, e.Name()))
		}
	}
	return err
}
