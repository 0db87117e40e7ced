package tuning

import (
	"os"
	"runtime"
	"runtime/debug"
)

// Collector adjusts the garbage collector after each collection, for the life of the process. It leaves alone what the user
// has set by GOGC or GOMEMLIMIT.
func Collector() {
	if os.Getenv("GOGC") == "" {
		afterEachCollection(new(pacer).adjust)
	}
	Limit(budget)
}

// Limit has the garbage collector work harder from so many bytes on, or from more while they are needed. It is called
// once in a process, and leaves a GOMEMLIMIT alone.
func Limit(budget uint64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		afterEachCollection(func() { adjustLimit(budget) })
	}
}

// afterEachCollection calls f now, and then in a goroutine of the runtime's, one call at a time.
func afterEachCollection(f func()) {
	f()
	runtime.AddCleanup(new(*byte), afterEachCollection, f) // with a pointer in it, so that it shares its place with nothing
}

// budget is where a peer's garbage collector begins to work harder. A burst may take that much for a moment: collecting all
// the time would make it longer, and Tidy gives it back.
const budget = 200 << 20

// adjustLimit sets the budget, or for a cluster that has outgrown that, half as much again as cannot be collected. With
// less the collector would run all the time. The runtime counts its overhead too: megabytes, even in a witness.
func adjustLimit(budget uint64) {
	needed := read("/gc/heap/live:bytes", "/memory/classes/heap/stacks:bytes", "/memory/classes/metadata/other:bytes")
	overhead := read("/memory/classes/heap/unused:bytes", "/memory/classes/metadata/mspan/inuse:bytes",
		"/memory/classes/metadata/mspan/free:bytes", "/memory/classes/profiling/buckets:bytes", "/memory/classes/other:bytes")
	debug.SetMemoryLimit(int64(max(budget, needed+needed/2+overhead)))
}
