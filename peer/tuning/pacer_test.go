package tuning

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
		{"a short burst", 25, 150, 150, 25},
		{"it goes on", 500, 150, 150, 200},
		{"a pause", 1, 500, 6000, 25},
		{"it is back", 1, 150, 150, 200},
		{"light work again", 50, 100, 500, 25},
		{"a peak in it", 1, 150, 150, 25},
	} {
		for range tt.cycles {
			p.charge(tt.used*time.Millisecond, tt.elapsed*time.Millisecond)
		}
		if p.percent != tt.want {
			t.Errorf("%s: GOGC is %d, want %d", tt.what, p.percent, tt.want)
		}
	}
}

// The cycles were traced in the benchmarks memory and proxy. With headroom the two look alike.
func TestBurstsKeepTheirHeadroomAndLightWorkLosesIt(t *testing.T) {
	type cycle struct{ used, elapsed time.Duration } // in ms
	for _, tt := range []struct {
		what    string
		without []cycle
		with    cycle
		want    int // after the last one without
	}{
		{"light work with peaks", []cycle{{232, 487}, {218, 348}, {212, 511}, {240, 454}, {178, 228}}, cycle{1271, 3885}, 25},
		{"bursts of three seconds", []cycle{{323, 326}}, cycle{2383, 8959}, 200},
	} {
		p := pacer{percent: leastPercent, loaded: 2 * credit}
		for range 20 {
			for _, c := range tt.without {
				if p.percent == mostPercent {
					p.charge(tt.with.used*time.Millisecond, tt.with.elapsed*time.Millisecond)
				}
				p.charge(c.used*time.Millisecond, c.elapsed*time.Millisecond)
			}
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
