package tuning

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func TestLimitFollowsWhatIsNeeded(t *testing.T) {
	comesTo := func(least, most int64) {
		t.Helper()
		for began := time.Now(); debug.SetMemoryLimit(-1) < least || debug.SetMemoryLimit(-1) > most; runtime.GC() {
			if time.Since(began) > time.Minute {
				t.Fatalf("the limit is %d, want %d to %d", debug.SetMemoryLimit(-1), least, most)
			}
		}
	}
	debug.FreeOSMemory()
	adjustLimit(1)
	all := read("/memory/classes/total:bytes") - read("/memory/classes/heap/released:bytes", "/memory/classes/heap/free:bytes")
	if room := debug.SetMemoryLimit(-1) - int64(all); room < 0 {
		t.Errorf("a small process has %d bytes of room", room)
	}
	t.Setenv("GOMEMLIMIT", "")
	Limit(budget)
	state := make([]byte, 2*budget)
	comesTo(3*budget, 4*budget)
	runtime.KeepAlive(state)
	comesTo(budget, budget)
}
