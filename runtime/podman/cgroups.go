package podman

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/runtime"
)

// errNoGroup says that a sandbox has ended: its pins are gone, or the PID of its infra container is another's by now.
var errNoGroup = errors.New("the sandbox has no control group")

// cgroups reads the counters of containers and sets the limits of sandboxes, with
// version 1 or 2 of control groups.
type cgroups struct {
	proc      string // /proc
	v2        bool
	mounts    where    // where the hierarchies are mounted; the same with version 2
	all       []string // every mounted hierarchy, with or without controllers
	container *regexp.Regexp

	unenforced runtime.Unenforced
}

// where has a path for each controller: of the control group that a sandbox's infra container
// has, or would have. That of another container of the sandbox has the same path but for the id.
type where struct{ spent, memory, cpu, pids, freezer, io string } // spent is cpuacct; the others may be empty

// everywhere has the same path for all controllers.
func everywhere(path string) where { return where{path, path, path, path, path, path} }

// set notes the path of the controllers that are in the list.
func (w *where) set(controllers []string, path string) {
	for name, to := range map[string]*string{
		"cpuacct": &w.spent, "memory": &w.memory, "cpu": &w.cpu, "pids": &w.pids, "freezer": &w.freezer, "blkio": &w.io,
	} {
		if slices.Contains(controllers, name) {
			*to = path
		}
	}
}

// findCgroups looks where control groups are mounted. With both versions, as systemd's
// hybrid layout has them, the counters are in version 1.
func findCgroups(proc string) (*cgroups, error) {
	file, err := os.Open(filepath.Join(proc, "self", "mountinfo"))
	if err != nil {
		return nil, fmt.Errorf("find control groups: %w", err)
	}
	defer file.Close()
	mounts, err := mountinfo.GetMountsFromReader(file, mountinfo.FSTypeFilter("cgroup", "cgroup2"))
	if err != nil {
		return nil, fmt.Errorf("find control groups: %w", err)
	}
	g := &cgroups{proc: proc, container: regexp.MustCompile(`libpod-[0-9a-f]{64}`)}
	unified := ""
	for _, m := range mounts {
		g.all = append(g.all, m.Mountpoint)
		if m.FSType == "cgroup2" {
			unified = m.Mountpoint
		} else {
			g.mounts.set(strings.Split(m.VFSOptions, ","), m.Mountpoint)
		}
	}
	if g.mounts.spent == "" {
		if unified == "" {
			return nil, errors.New("find control groups: neither version 1 with cpuacct nor version 2 is mounted; mount /sys/fs/cgroup as systemd does")
		}
		g.v2, g.mounts = true, everywhere(unified)
	}
	g.unenforced = g.findUnenforced()
	return g, nil
}

// ofSandbox finds a sandbox that runs.
func (g *cgroups) ofSandbox(s runtime.Sandbox) (where, error) {
	if p := pinsOf(s.ID, s.Labels); p != "" {
		if !p.ready() {
			return where{}, errNoGroup
		}
		return g.ofPinned(s.ID)
	}
	data, err := os.ReadFile(filepath.Join(g.proc, strconv.Itoa(s.PID), "cgroup"))
	if err != nil {
		return where{}, err
	}
	var w where
	for line := range strings.Lines(string(data)) {
		// "NUMBER:CONTROLLERS:PATH", cgroups(7)
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		switch {
		case !g.v2:
			w.set(strings.Split(fields[1], ","), fields[2])
		case fields[0] == "0":
			w = everywhere(fields[2])
		}
	}
	if !g.container.MatchString(w.spent) || !g.unenforced.Memory && !g.container.MatchString(w.memory) {
		return where{}, errNoGroup
	}
	return w, nil
}

// of is a container's directory: what an OCI runtime put below it is cut off.
func (g *cgroups) of(mount, infra, id string) string {
	parts := strings.Split(infra, "/")
	for i, p := range parts {
		if g.container.MatchString(p) {
			parts[i] = g.container.ReplaceAllString(p, "libpod-"+id)
			parts = parts[:i+1]
			break
		}
	}
	return filepath.Join(mount, filepath.Join(parts...))
}

func (g *cgroups) read(at where, id string) (runtime.Usage, error) {
	out := runtime.Usage{At: time.Now()}
	err := errors.Join(g.readCPU(&out, at, id), g.readMemory(&out, at, id), g.readTransfers(&out, at, id))
	if err == nil && g.v2 && g.unenforced.Processes {
		var threads []string
		threads, err = members(g.of(g.mounts.pids, at.pids, id), "cgroup.threads")
		out.Processes = int64(len(threads))
	} else if err == nil && at.pids != "" && g.mounts.pids != "" {
		out.Processes, err = number(g.of(g.mounts.pids, at.pids, id) + "/pids.current")
		err = ifThere(err)
	}
	return out, err
}

func (g *cgroups) readCPU(to *runtime.Usage, at where, id string) error {
	var stat table
	var spent int64
	var err error
	unit := time.Nanosecond
	if g.v2 {
		if stat, err = readTable(g.of(g.mounts.cpu, at.cpu, id) + "/cpu.stat"); err != nil {
			return err
		}
		spent, err = stat.number("usage_usec")
		unit = time.Microsecond
	} else if spent, err = number(g.of(g.mounts.spent, at.spent, id) + "/cpuacct.usage"); err == nil && at.cpu != "" && g.mounts.cpu != "" {
		stat, err = readTable(g.of(g.mounts.cpu, at.cpu, id) + "/cpu.stat")
		err = ifThere(err)
	}
	to.CPU, to.Periods, to.Throttled = time.Duration(spent)*unit, stat.optional("nr_periods"), stat.optional("nr_throttled")
	return err
}

// readMemory leaves out of the working set, as kubelet does, what the kernel would drop first.
func (g *cgroups) readMemory(to *runtime.Usage, at where, id string) error {
	if g.unenforced.Memory {
		return g.estimateMemory(to, g.of(g.mounts.spent, at.spent, id))
	}
	dir := g.of(g.mounts.memory, at.memory, id)
	total, inactive, anonymous, cached := "/memory.usage_in_bytes", "total_inactive_file", "total_rss", "total_cache"
	if g.v2 {
		total, inactive, anonymous, cached = "/memory.current", "inactive_file", "anon", "file"
	}
	all, err := number(dir + total)
	if err != nil {
		return err
	}
	stat, err := readTable(dir + "/memory.stat")
	if err != nil {
		return err
	}
	cold, err := stat.number(inactive)
	to.Memory, to.MemoryTotal, to.Anonymous, to.Cached = max(all-cold, 0), all, stat.optional(anonymous), stat.optional(cached)
	return err
}

// ifThere forgives a missing file: its controller is not enabled, or the container has just ended.
func ifThere(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// number is the only one in a file.
func number(path string) (int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(data)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", path, err)
	}
	return n, nil
}

// table is a file of lines with a name and a number.
type table struct {
	path  string
	lines map[string]string
}

func readTable(path string) (table, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return table{}, err
	}
	t := table{path, map[string]string{}}
	for line := range strings.Lines(string(data)) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		t.lines[name] = number
	}
	return t, nil
}

func (t table) number(name string) (int64, error) {
	text, found := t.lines[name]
	if !found {
		return 0, fmt.Errorf("read %s: it has no line %s", t.path, name)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", t.path, err)
	}
	return n, nil
}

// optional is 0 where the kernel does not say it.
func (t table) optional(name string) int64 {
	n, err := t.number(name)
	if err != nil {
		return 0
	}
	return n
}
