package node

import (
	"fmt"
	"testing"
	"time"
)

// What pods say while they come up is held for longer the more of them do; that one is Ready is not held.
func TestStatusIsHeldWhilePodsComeUp(t *testing.T) {
	for pods, held := range map[int]time.Duration{1: hold, 3: 3 * hold, 10: longestHold} {
		inWorld(t, func(w *world) {
			w.pull = slowPull(time.Minute)
			began := time.Now()
			for i := range pods {
				w.create(app(fmt.Sprint("p", i), "IfNotPresent"))
			}
			w.create(`{metadata: {name: quick}, spec: {containers: [{name: web, image: "localhost/hello:1"}]}}`)
			w.expect("quick", "Running ready=True web:running")
			for len(w.pod("p0").Status.ContainerStatuses) == 0 && time.Since(began) < time.Minute {
				w.settle()
			}
			if took := time.Since(began).Round(time.Second); took != held {
				t.Errorf("the first of %d pods has a status after %s, want %s", pods, took, held)
			}
		})
	}
}
