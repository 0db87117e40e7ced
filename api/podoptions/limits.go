package podoptions

import (
	"strings"

	"k8s.io/utils/cpuset"
)

// Limits are the bounds of a container that its resources cannot express.
type Limits struct {
	// Ulimits are by the name that ulimit and Docker have for them, such as nofile.
	Ulimits map[string]Ulimit `json:"ulimits,omitempty"`
	// PidsLimit bounds processes and threads. It cannot raise the peer's own limit.
	PidsLimit int64 `json:"pidsLimit,omitempty"`
	// CPUSet lists the CPUs that the container may run on, such as "0-2,5".
	CPUSet string `json:"cpuset,omitempty"`
	// Swap is how many bytes may be swapped out beyond the memory limit; -1: any number.
	Swap int64 `json:"swap,omitempty"`
	// OOMScoreAdj, from -1000 to 1000, replaces that of the pod's QoS class.
	OOMScoreAdj *int `json:"oomScoreAdj,omitempty"`
}

// Ulimit is a resource limit of setrlimit(2); -1 is unlimited.
type Ulimit struct {
	Soft int64 `json:"soft"`
	Hard int64 `json:"hard"`
}

// The ulimits that bound only a container's own processes, and those that take from the whole machine when raised.
const (
	ownUlimits     = `as|core|cpu|data|fsize|locks|nofile|nproc|rss|stack`
	machineUlimits = `memlock|msgqueue|nice|rtprio|rttime|sigpending`
)

func (l Limits) validate(f *faults) {
	for _, name := range sorted(l.Ulimits) {
		u := l.Ulimits[name]
		f.require(matches(ownUlimits+"|"+machineUlimits, name), "ulimits", name,
			"must be one of "+strings.ReplaceAll(ownUlimits+"|"+machineUlimits, "|", ", "))
		f.require(min(u.Soft, u.Hard) >= -1 && uint64(u.Soft) <= uint64(u.Hard), "ulimits", name,
			"the soft limit must not be above the hard one, and only -1, for unlimited, may be negative")
	}
	f.require(l.PidsLimit >= 0, "pidsLimit", l.PidsLimit, "must not be negative")
	f.require(l.Swap >= -1 && l.Swap < 1<<60, "swap", l.Swap, "must be a number of bytes, or -1 for unlimited")
	f.require(isCPUSet(l.CPUSet), "cpuset", l.CPUSet, `must list CPUs, such as "0-2,5"`)
	if adj := l.OOMScoreAdj; adj != nil {
		f.require(-1000 <= *adj && *adj <= 1000, "oomScoreAdj", *adj, "must be between -1000 and 1000")
	}
}

func isCPUSet(text string) bool {
	if len(text) > 1024 || !matches(`([0-9]{1,4}([,-][0-9]{1,4})*)?`, text) { // Parse would make a set of any size
		return false
	}
	_, err := cpuset.Parse(text)
	return err == nil
}
