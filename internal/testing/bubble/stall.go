package bubble

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"
)

// stalledAfter is the real time in which a virtual second has to pass, on a loaded machine and with the race detector.
const stalledAfter = time.Minute

// clockWatch ends a run whose virtual time stands still: a goroutine spins, or waits for something outside.
type clockWatch struct{ seconds atomic.Int64 }

// tick runs in virtual time.
func (w *clockWatch) tick() {
	for range time.Tick(time.Second) {
		w.seconds.Add(1)
	}
}

// watch runs in real time.
func (w *clockWatch) watch() {
	for last, since := int64(0), time.Now(); time.Since(since) < stalledAfter; time.Sleep(time.Second) {
		if now := w.seconds.Load(); now != last {
			last, since = now, time.Now()
		}
	}
	fmt.Printf("virtual time stands still after %d s, because of one of these goroutines:\n\n%s", w.seconds.Load(),
		Stacks(func(stack string) bool {
			state, _, _ := strings.Cut(stack, "\n")
			return strings.Contains(state, "synctest bubble") && !strings.Contains(state, "(durable)")
		}))
	os.Exit(1)
}

// Stacks prints those of the goroutines that match.
func Stacks(match func(stack string) bool) string {
	all := make([]byte, 64<<20)
	var text strings.Builder
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if match(stack) {
			text.WriteString(stack + "\n\n")
		}
	}
	return text.String()
}
