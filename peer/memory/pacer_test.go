package memory

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func TestHeadroomFollowsTheLoad(t *testing.T) {
	var p pacer
	for _, tt := range []struct {
		what          string
		cycles        int
		used, elapsed time.Duration // in each, in ms
		want          int
	}{
		{"a start, on credit", 20, 150, 100, 25},
		{"at rest", 10, 300, 30000, 25},
		{"light work", 1000, 100, 500, 25},
		{"a short burst", 5, 150, 150, 25},
		{"it goes on", 5, 150, 150, 200},
		{"it abates", 1, 600, 1000, 112},
		{"a pause", 1, 500, 6000, 25},
		{"it is back", 1, 150, 150, 200},
	} {
		for range tt.cycles {
			p.charge(tt.used*time.Millisecond, tt.elapsed*time.Millisecond)
		}
		if p.percent != tt.want {
			t.Errorf("%s: GOGC is %d, want %d", tt.what, p.percent, tt.want)
		}
	}
}

// Tidy's collections follow each other at once, which is no sign of load.
func TestForcedCollectionsAreNoLoad(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(70))
	p := pacer{loaded: credit}
	for range 3 {
		runtime.GC()
		p.adjust()
	}
	if percent := read("/gc/gogc:percent"); percent != leastPercent {
		t.Errorf("GOGC is %d", percent)
	}
}
