package podman

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

var _ runtime.Processes = (*Runtime)(nil)

// Processes implements runtime.Processes from the container's control group and those below it.
func (r *Runtime) Processes(ctx context.Context, s runtime.Sandbox, containerID string) (all []runtime.Process, _ error) {
	groups, err := r.cgroups()
	if err != nil {
		return nil, err
	}
	at, err := groups.ofSandbox(s)
	var pids []int
	if err == nil {
		pids, err = pidsBelow(groups.of(groups.mounts.spent, at.spent, containerID))
	}
	if err != nil {
		return nil, fmt.Errorf("find the processes of container %s: %w", containerID, err)
	}
	for _, pid := range pids {
		if p, err := readProcess(groups.proc, pid); err == nil {
			all = append(all, p)
		} else if !gone(err) || ctx.Err() != nil {
			return nil, fmt.Errorf("read process %d: %w", pid, cmp.Or(ctx.Err(), err))
		}
	}
	return all, nil
}

func pidsBelow(group string) (pids []int, _ error) {
	err := filepath.WalkDir(group, func(dir string, d fs.DirEntry, err error) error {
		var text []byte
		if err == nil && d.IsDir() {
			text, err = os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		}
		for word := range strings.FieldsSeq(string(text)) {
			if pid, _ := strconv.Atoi(word); pid > 0 { // 0: of another PID namespace
				pids = append(pids, pid)
			}
		}
		if dir != group { // it may have been removed since, or be threaded, with its processes in its parent's list
			return nil
		}
		return err
	})
	slices.Sort(pids)
	return slices.Compact(pids), err
}

func readProcess(mount string, pid int) (none runtime.Process, _ error) {
	all, err := procfs.NewFS(mount)
	if err != nil {
		return none, err
	}
	proc, err := all.Proc(pid)
	if err != nil {
		return none, err
	}
	stat, err := proc.Stat()
	status, noStatus := proc.NewStatus()
	words, noWords := proc.CmdLine()
	if err := cmp.Or(err, noStatus, noWords); err != nil {
		return none, err
	}
	started, err := stat.StartTime()
	p := runtime.Process{
		PID: pid, Parent: stat.PPID, UID: status.UIDs[1], Started: time.Unix(int64(started), 0),
		CPU: time.Duration(stat.CPUTime() * float64(time.Second)), Command: cmp.Or(strings.Join(words, " "), "["+stat.Comm+"]"),
	}
	const pseudoTerminals = 136 // their major number
	if terminal := uint64(stat.TTY); unix.Major(terminal) == pseudoTerminals {
		p.Terminal = fmt.Sprint("pts/", unix.Minor(terminal))
	}
	return p, err
}
