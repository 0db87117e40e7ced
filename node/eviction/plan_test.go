package eviction

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

const mib, gib, tib = 1 << 20, 1 << 30, 1 << 40

// thresholdOf returns the hard threshold of a signal: the user's, or the default if that is "".
func thresholdOf(t *testing.T, signal Signal, user string) Threshold {
	t.Helper()
	var s Settings
	if user != "" {
		s.Hard = map[string]string{string(signal): user}
	}
	all, err := s.Thresholds()
	if err != nil {
		t.Fatal(err)
	}
	return all[slices.IndexFunc(all, func(t Threshold) bool { return t.Signal == signal })]
}

func TestDefaultsAreCappedAndUsersThresholdsAreNot(t *testing.T) {
	for _, tt := range []struct {
		signal         Signal
		user           string
		free, capacity int64
		want           string
	}{
		{ImageFSAvailable, "", 130 * gib, tib, ""},
		{NodeFSAvailable, "", 10 * gib, 250 * gib, ""},
		{NodeFSAvailable, "", 3 * gib, tib, "low"},
		{NodeFSAvailable, "", 500e6, tib, "low pressure"},
		{NodeFSAvailable, "", 200 * mib, tib, "low pressure stop"},
		{NodeFSAvailable, "", 2 * gib, 8 * gib, ""},
		{NodeFSAvailable, "", 200 * mib, 8 * gib, "low pressure"},
		{NodeFSAvailable, "10%", 130 * gib, tib, "low"},
		{NodeFSAvailable, "10%", 100 * gib, tib, "low pressure stop"},
		{NodeFSAvailable, "1Gi", 0, 0, "pressure stop"}, // not observed, so no warning
		{NodeFSInodesFree, "", 1e6, 64e6, ""},
		{NodeFSInodesFree, "", 60e3, 64e6, "low"},
		{NodeFSInodesFree, "", 9e3, 64e6, "low pressure stop"},
		{NodeFSInodesFree, "5%", 1e6, 64e6, "low pressure stop"},
	} {
		all, left := []Threshold{thresholdOf(t, tt.signal, tt.user)}, Observation{tt.free, tt.capacity}
		var have []any
		for i, is := range []bool{
			Low(all, tt.signal, left), len(Met(all, Observations{tt.signal: left}, false)) > 0, all[0].Missing(left) > 0,
		} {
			if is {
				have = append(have, []string{"low", "pressure", "stop"}[i])
			}
		}
		if fmt.Sprint(have) != "["+tt.want+"]" {
			t.Errorf("%+v: %v", tt, have)
		}
	}
}

func TestPodIsStoppedOnlyIfThatFreesWhatIsShort(t *testing.T) {
	pod := func(name string, u *Usage) Candidate {
		return Candidate{Pod: podOf(t, name, "containers: [{name: a}]"), Usage: u, KeepsFiles: name == "compose"}
	}
	layer := func(n int64) *Usage { return &Usage{Layers: runtime.Space{Bytes: n, Inodes: 10}} }
	idle, writer := pod("idle", &Usage{Memory: 20 * mib, Processes: 5}), pod("writer", layer(gib))
	for _, tt := range []struct {
		why      string
		signal   Signal
		user     string
		free     int64
		twoDisks bool
		pods     []Candidate
		want     string // holders, others
	}{
		{"500 MB are enough", NodeFSAvailable, "", 500e6, false, []Candidate{idle, writer}, "[] []"},
		{"it wrote nothing", NodeFSAvailable, "", 0, false, []Candidate{idle}, "[] [idle]"},
		{"it wrote little", NodeFSAvailable, "", 0, false, []Candidate{pod("log", layer(10*mib))}, "[] [log]"},
		{"it fills the disk", NodeFSAvailable, "", 0, false, []Candidate{idle, writer}, "[writer] [idle]"},
		{"it fills another disk", NodeFSAvailable, "", 0, true, []Candidate{writer}, "[] [writer]"},
		{"it fills that one", ImageFSAvailable, "", 0, true, []Candidate{writer}, "[writer] []"},
		{"it has bytes, not inodes", NodeFSInodesFree, "", 0, false, []Candidate{writer}, "[] [writer]"},
		{"it is not measured", NodeFSAvailable, "", 0, false, []Candidate{pod("hung", nil)}, "[] [hung]"},
		{"its files are data", NodeFSAvailable, "", 0, false, []Candidate{pod("compose", layer(gib))}, "[] []"},
		{"but the user asks", NodeFSAvailable, "1Gi", 0, false, []Candidate{pod("compose", layer(gib))}, "[compose] []"},
		{"too little of what is missing", NodeFSAvailable, "10%", 50 * gib, false, []Candidate{writer}, "[] [writer]"},
		{"enough together", NodeFSAvailable, "10Gi", 8 * gib, false, []Candidate{writer, pod("b", layer(gib+1))}, "[b writer] []"},
		{"something else has the memory", MemoryAvailable, "", 4 * mib, false, []Candidate{idle}, "[] [idle]"},
		{"it leaks", MemoryAvailable, "", 4 * mib, false, []Candidate{idle, pod("compose", &Usage{Memory: gib})}, "[compose] [idle]"},
		{"it forks", PIDAvailable, "1000", 10, false, []Candidate{idle, pod("bomb", &Usage{Processes: 3000})}, "[bomb] [idle]"},
		{"it is critical", MemoryAvailable, "", 0, false, []Candidate{{
			Pod: podOf(t, "dns", "{priority: 2000000000, containers: [{name: a}]}"), Usage: &Usage{Memory: gib},
		}}, "[] []"},
	} {
		names := func(all []Candidate) (out []string) {
			for _, c := range all {
				out = append(out, c.Pod.Name)
			}
			return out
		}
		holders, others := Plan(thresholdOf(t, tt.signal, tt.user), Observation{tt.free, tib}, tt.pods, !tt.twoDisks)
		if have := fmt.Sprint(names(holders), names(others)); have != tt.want {
			t.Errorf("%s: have %s, want %s", tt.why, have, tt.want)
		}
	}
}
