package podman

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Group is the control group above all containers of a running sandbox, as a directory. Its conmon
// processes are in it, too. With version 1 it is that of the controller which counts processes, if there is one.
func (r *Runtime) Group(s *runtime.Sandbox) (string, error) {
	groups, at, err := r.locate(s)
	if err != nil {
		return "", err
	}
	dir := groups.pod(groups.mounts.pids, at.pids)
	if dir == "" {
		dir = groups.pod(groups.mounts.spent, at.spent)
	}
	if dir == "" || !strings.Contains(filepath.Base(dir), s.ID) {
		return "", errors.New("there is no control group for each pod, as Podman makes one by default")
	}
	return dir, nil
}

// Process returns one of the processes of a container in a running sandbox; 0: it has none. It does not ask Podman.
func (r *Runtime) Process(s *runtime.Sandbox, container string) (pid int, err error) {
	groups, at, err := r.locate(s)
	if err != nil {
		return 0, err
	}
	all, err := members(groups.of(groups.mounts.spent, at.spent, container), "cgroup.procs")
	if len(all) == 0 {
		return 0, ifThere(err)
	}
	return strconv.Atoi(all[0])
}

// locate finds the control groups of a running sandbox.
func (r *Runtime) locate(s *runtime.Sandbox) (*cgroups, where, error) {
	groups, err := r.cgroups()
	if err != nil {
		return nil, where{}, err
	}
	at, err := groups.ofSandbox(*s)
	if err != nil {
		return nil, where{}, fmt.Errorf("find the control group of pod %s: %w", s.Name, err)
	}
	return groups, at, nil
}
