package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// Home says where a workload writes to an absolute path. Other peers may have a directory of that name, but not the
// data.
type Home struct {
	Path     string `json:"path"`
	Workload string `json:"workload"`
	// Peers is one peer, unless the workload's replicas were found on several. It is sorted.
	Peers []string `json:"peers,omitempty"`
	// Free marks a path that does not bind the workload, such as one on shared storage.
	Free bool `json:"free,omitempty"`
}

// Homes are those of a project, sorted by path and workload. They outlast the workloads, as the data does.
type Homes []Home

// Of returns the home of a workload's path. It has no peers if none is known.
func (all Homes) Of(path, workload string) Home {
	home := Home{Path: path, Workload: workload}
	if i, found := all.find(home); found {
		return all[i]
	}
	return home
}

// With returns a copy in which home is added or replaced.
func (all Homes) With(home Home) Homes {
	i, found := all.find(home)
	if found {
		return slices.Concat(all[:i], Homes{home}, all[i+1:])
	}
	return slices.Concat(all[:i], Homes{home}, all[i:])
}

func (all Homes) find(home Home) (int, bool) {
	return slices.BinarySearchFunc(all, home, func(a, b Home) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Workload, b.Workload))
	})
}

// Peers returns where a workload finds the data of a path: where it has written itself, or else where others have.
func (all Homes) Peers(path, workload string) (peers []string) {
	if own := all.Of(path, workload); len(own.Peers) > 0 {
		return own.Peers
	}
	for _, home := range all {
		if home.Path == path && !home.Free {
			peers = append(peers, home.Peers...)
		}
	}
	slices.Sort(peers)
	return slices.Compact(peers)
}

// LocalData tells whether what is written to a peer's file at this path lasts, and is on that peer alone.
func LocalData(path string, file facts.File) bool {
	volatile := slices.ContainsFunc([]string{"/dev/", "/run/", "/var/run/"}, func(dir string) bool {
		return strings.HasPrefix(path, dir) && !strings.HasPrefix(path, dir+"media/") // udisks mounts disks there
	})
	return !volatile && !file.Network && (file.Type.IsDir() || file.Type.IsRegular())
}
