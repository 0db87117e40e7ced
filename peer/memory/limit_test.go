package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

var garbage []byte

func TestPostponedCollectionComes(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(70))
	percent := func() int64 {
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	debug.FreeOSMemory()
	limit := debug.SetMemoryLimit(-1)
	postponeCollection(readHeap())
	postponeCollection(readHeap())
	if percent() >= 0 {
		t.Fatalf("GOGC is %d, want it off", percent())
	}
	for megabytes := 0; percent() != 70; megabytes++ {
		if megabytes > 100 {
			t.Fatalf("GOGC is %d after %d MB of garbage", percent(), megabytes)
		}
		garbage = make([]byte, 1<<20)
		time.Sleep(10 * time.Millisecond)
	}
	runtime.KeepAlive(garbage)
	if have := debug.SetMemoryLimit(-1); have != limit {
		t.Errorf("the limit is %d, and was %d", have, limit)
	}
}

func TestLimitFollowsWhatIsNeeded(t *testing.T) {
	comesTo := func(least, most int64) {
		t.Helper()
		for began := time.Now(); debug.SetMemoryLimit(-1) < least || debug.SetMemoryLimit(-1) > most; runtime.GC() {
			if time.Since(began) > time.Minute {
				t.Fatalf("the limit is %d, want %d to %d", debug.SetMemoryLimit(-1), least, most)
			}
		}
	}
	followLimit(struct{}{})
	state := make([]byte, 2*budget)
	comesTo(3*budget, 4*budget)
	runtime.KeepAlive(state)
	comesTo(budget, budget)
}
