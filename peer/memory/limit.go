package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// budget is where the garbage collector begins to work harder. A burst may take that much for a moment: collecting all the time
// would make it longer, and Tidy gives it back.
const budget = 200 << 20

// limitFor is the budget, or for a cluster whose state has outgrown that, half as much again as cannot be collected. With less
// the collector would run all the time.
func limitFor(needed uint64) int64 { return int64(max(budget, needed+needed/2)) }

// followLimit sets the runtime's limit, now and after each collection.
func followLimit(struct{}) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/metadata/other:bytes"}}
	metrics.Read(samples)
	var needed uint64
	for _, s := range samples {
		needed += s.Value.Uint64()
	}
	debug.SetMemoryLimit(limitFor(needed))
	runtime.AddCleanup(new(*byte), followLimit, struct{}{}) // with a pointer in it, so that it shares its place with nothing
}
