package lab

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/procfs"
)

// thawBelow thaws the descendants of a process. With control groups v1 a frozen process does not end by signal 9, so a
// host that crashes while one of its pods is frozen for a copy would never be gone.
func thawBelow(ancestor int) error {
	all, err := descendants(ancestor)
	errs := []error{err}
	for _, p := range all {
		groups, _ := p.Cgroups() // none if it has ended
		for _, g := range groups {
			if slices.Contains(g.Controllers, "freezer") {
				errs = append(errs, thaw(g.Path))
			}
		}
	}
	return errors.Join(errs...)
}

// descendants are the processes below one.
func descendants(ancestor int) (procfs.Procs, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	parents := map[int]int{}
	for _, p := range all {
		if stat, err := p.Stat(); err == nil { // else it has ended
			parents[p.PID] = stat.PPID
		}
	}
	return slices.DeleteFunc(all, func(p procfs.Proc) bool {
		above := parents[p.PID]
		for above != 0 && above != ancestor {
			above = parents[above]
		}
		return above == 0
	}), nil
}

// thaw thaws a control group and those above it, any of which may be the frozen one.
func thaw(group string) error {
	for ; group != "/"; group = filepath.Dir(group) {
		err := os.WriteFile(filepath.Join("/sys/fs/cgroup/freezer", group, "freezer.state"), []byte("THAWED"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
