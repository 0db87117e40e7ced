// Package headroom puts off a program's first garbage collection. Import it for its effect.
//
// Kubernetes' packages allocate some 10 MB as they are initialised, and nearly all of that stays. Go would collect
// three times meanwhile, which is a quarter of a short command's time. This package comes before them: it needs only
// the standard library, and Go initialises the packages that are ready in the order of their paths.
package headroom

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// first is the GOGC with which the first collection comes at 32 MB, and usual is Go's default.
const first, usual = 800, 100

var ended sync.Once

func init() {
	if os.Getenv("GOGC") != "" {
		ended.Do(func() {})
		return
	}
	debug.SetGCPercent(first)
	runtime.AddCleanup(new(*byte), func(struct{}) { End() }, struct{}{})
}

// End restores the default, which otherwise happens after the first collection. Call it before setting GOGC.
func End() { ended.Do(func() { debug.SetGCPercent(usual) }) }
