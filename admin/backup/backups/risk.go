package backups

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

// betterPlace is what to do about a risk.
const betterPlace = "a NAS, a bucket, or a separate disk on one of several peers"

// machine is what decides whether a directory would be lost together with the data. Its paths have no links.
type machine struct {
	mounts []*mountinfo.Info
	sysfs  string
	data   string
	pools  map[string]string // directories, by name
	alone  bool              // the cluster has no other peer with data
}

// risk says why a directory is a poor place for backups, and completes "it is …"; "": nothing is known against it.
func (m machine) risk(dir string) string {
	at := m.mountOf(dir)
	disks := m.disks(at)
	shares := func(other string) bool {
		with := m.mountOf(other)
		return with == at || slices.ContainsFunc(m.disks(with), func(d string) bool { return slices.Contains(disks, d) })
	}
	if at.FSType == "tmpfs" {
		return "in memory, and is lost at a reboot"
	}
	for _, name := range slices.Sorted(maps.Keys(m.pools)) {
		if shares(m.pools[name]) {
			return "on the disk of the pool " + name + ", and is lost with its volumes"
		}
	}
	switch {
	case shares(m.data):
		return "on the disk of the data directory, and is lost with it"
	case shares("/"):
		return "on the system disk, and is lost with it"
	case m.alone && len(disks) > 0:
		return "in the cluster's only machine, and is lost with it to a fire, a theft or a surge"
	}
	return ""
}

// mountOf is the innermost and latest mount that has a path.
func (m machine) mountOf(path string) *mountinfo.Info {
	found := &mountinfo.Info{}
	for _, mount := range m.mounts {
		if folder.Contains(mount.Mountpoint, path) && len(mount.Mountpoint) >= len(found.Mountpoint) {
			found = mount
		}
	}
	return found
}

// disks names the drives below a mount. A network share has none.
func (m machine) disks(mount *mountinfo.Info) []string {
	switch pool, _, _ := strings.Cut(mount.Source, "/"); {
	case mount.FSType == "zfs":
		return []string{"zfs " + pool}
	case mount.Major == 0 && strings.HasPrefix(mount.Source, "/dev/"): // btrfs has a device number of its own
		if source, err := filepath.EvalSymlinks(mount.Source); err == nil {
			return drives(filepath.Join(m.sysfs, "class/block", filepath.Base(source)))
		}
	}
	return drives(fmt.Sprintf("%s/dev/block/%d:%d", m.sysfs, mount.Major, mount.Minor))
}

// drives follows a block device in sysfs through partitions, LVM, encryption and RAID.
func drives(device string) (all []string) {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	below, _ := os.ReadDir(filepath.Join(device, "slaves")) // a drive has none
	for _, lower := range below {
		all = append(all, drives(filepath.Join(device, "slaves", lower.Name()))...)
	}
	if all == nil {
		return []string{filepath.Base(device)}
	}
	return all
}

// risks says of each directory of this peer among the destinations why it is a poor place. It hangs if one does.
func (s *Site) risks(to, repository string) (all []string, err error) {
	dirs := s.directories(plan{To: to, Restic: repository})
	if len(dirs) == 0 {
		return nil, nil
	}
	m := machine{sysfs: "/sys", pools: map[string]string{}, alone: len(s.cfg.Roster.Known()) == 0}
	if m.data, err = resolve(s.cfg.DataDir); err != nil {
		return nil, err
	}
	for name, dir := range s.cfg.Pools() {
		if dir, err := resolve(dir); err == nil && !folder.Contains(m.data, dir) { // else it is away, or named below
			m.pools[name] = dir
		}
	}
	for _, dir := range dirs {
		target, err := filepath.EvalSymlinks(dir)
		if _, bare := mountpoint.Of(dir); err != nil || bare != nil {
			continue // no backup goes there, which is a problem of its own
		}
		if m.mounts, err = mountinfo.GetMounts(nil); err != nil { // after the look, at which an automounter mounts
			return nil, err
		}
		if risk := m.risk(target); risk != "" {
			all = append(all, fmt.Sprintf("%s on %s is %s", dir, s.cfg.Self, risk))
		}
	}
	return all, nil
}

// A status waits so long for a look at the destination, whose result it shows for so long.
const riskPatience, riskAge = time.Second, 10 * time.Minute

// riskWatch has the result of [Site.risks] for a status, which must not hang with a share.
type riskWatch struct {
	mu      sync.Mutex
	key     string // what it depends on
	at      time.Time
	looking bool
	found   []adminwire.Problem
}

// get calls look if the last result is old or for another key, unless an earlier call still hangs.
func (w *riskWatch) get(key string, look func() []adminwire.Problem) []adminwire.Problem {
	w.mu.Lock()
	if key != w.key {
		w.key, w.at, w.found = key, time.Time{}, nil
	}
	due := !w.looking && time.Since(w.at) > riskAge
	w.looking = w.looking || due
	w.mu.Unlock()
	if due {
		done := make(chan struct{})
		go func() {
			defer close(done)
			found := look()
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.looking = false; key == w.key {
				w.at, w.found = time.Now(), found
			}
		}()
		select {
		case <-done:
		case <-time.After(riskPatience):
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found
}

// PlaceProblems is the problem that backups on this peer would be lost together with what they save.
func (s *Site) PlaceProblems() []adminwire.Problem {
	to, err := s.Settings()
	if err != nil || to.To == "" || to.Off { // the scheduler tells the error
		return nil
	}
	key := fmt.Sprint(to.To, to.Restic, to.Request, len(s.cfg.Roster.Known()))
	return s.watch.get(key, func() []adminwire.Problem {
		switch risks, err := s.risks(to.To, to.Restic.Address); {
		case err != nil:
			return []adminwire.Problem{{ID: "backup/place", Severity: adminwire.Remark,
				What: fmt.Sprintf("it is not known which disk of %s has the backups: %v", s.cfg.Self, err),
				Do:   "check that it is not the one with the volumes"}}
		case len(risks) > 0:
			return []adminwire.Problem{{ID: "backup/place", What: "the backups are not safe: " + strings.Join(risks, "; "),
				Do: "run `rookery backup schedule DESTINATION` with " + betterPlace}}
		}
		return nil
	})
}
