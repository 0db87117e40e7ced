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

// postponeCollection has the next collection come when the heap has used its room, and not after two minutes at the latest,
// which is a tenth of what an idle peer does. Only a collector that is off does without that, so a limit stands in until then.
func postponeCollection(now heap) {
	percent := debug.SetGCPercent(-1)
	if percent < 0 {
		return // it is postponed already
	}
	limit := debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), int64(now.retained+now.room)))
	runtime.AddCleanup(new(*byte), func(struct{}) {
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(percent)
	}, struct{}{})
}
