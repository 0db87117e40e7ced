package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime/memory"
)

func TestWhatCountsAsACrash(t *testing.T) {
	for name, c := range map[string]struct {
		exit
		want bool
	}{
		"an error":                        {exit{code: 1, watched: true, sandboxRan: true}, true},
		"done":                            {exit{watched: true, sandboxRan: true}, false},
		"killed by somebody":              {exit{code: 137, watched: true, sandboxRan: true}, true},
		"killed with its sandbox":         {exit{code: 137, watched: true}, false},
		"stopped, and ignores the signal": {exit{code: 137, stopped: true, watched: true, sandboxRan: true}, false},
		"out of memory while it stops":    {exit{code: 137, oom: true, stopped: true, watched: true, sandboxRan: true}, true},
		"unhealthy, and exits in order":   {exit{stopped: true, unhealthy: true, watched: true, sandboxRan: true}, true},
		"the machine stops":               {exit{code: 143, shutdown: true, watched: true, sandboxRan: true}, false},
		"while no daemon ran":             {exit{code: 2, sandboxRan: true}, true},
		"known to the former daemon":      {exit{code: 2, stale: true, sandboxRan: true}, false},
		"found after a loss of power":     {exit{code: 255}, false},
	} {
		if c.crashed() != c.want {
			t.Errorf("%s: crashed is %t", name, !c.want)
		}
	}
}

func TestCrashesAreToldOnceAndStopsAreNot(t *testing.T) {
	inWorld(t, func(w *world) {
		w.exec = func(string, []string) int { return 1 }
		w.script["fails"] = func(_ context.Context, p memory.Process) int {
			fmt.Fprintln(p.Stderr, "last words")
			time.Sleep(time.Second)
			return 3
		}
		w.script["rude"] = func(ctx context.Context, p memory.Process) int { untilStopped(ctx, p); return 143 }
		w.create(`
metadata: {name: a}
spec:
  restartPolicy: Never
  containers:
  - {name: fails, image: "localhost/hello:1"}
  - {name: rude, image: "localhost/hello:1"}
  - name: hangs
    image: "localhost/hello:1"
    livenessProbe: {exec: {command: [check]}, periodSeconds: 1, timeoutSeconds: 1, failureThreshold: 1, successThreshold: 1}
`)
		w.sleep(10 * time.Second)
		w.stop()
		w.start()
		w.delete("a", 5)
		w.sleep(10 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		var have []string
		for _, c := range w.crashes {
			have = append(have, fmt.Sprintf("%s %s %d %q", c.Name, c.Reason, c.ExitCode, c.Log))
		}
		if slices.Sort(have); strings.Join(have, "; ") != `fails Error 3 "last words\n"; hangs Unhealthy 0 ""` {
			t.Errorf("crashes: %q", have)
		}
	})
}
