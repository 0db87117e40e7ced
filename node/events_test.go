package node

import (
	"fmt"
	"testing"
	"time"
)

// While pods start their events wait, but not for long.
func TestEventsComeBehindStarts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pull = slowPull(20 * time.Second)
		w.create(app("a", "IfNotPresent"))
		w.sleep(2 * time.Second)
		if have := w.events("a"); len(have) != 0 {
			t.Errorf("while the pod starts: %q", have)
		}
		w.sleep(2 * time.Second)
		w.wantEvents("a", `Normal Pulling Pulling image "reg.test/team/app:1"`)
		w.sleep(20 * time.Second)
		w.wantEvents("a", "Normal Started Container started")
	})
}

func TestEventsWaitLongerForManyStarts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pull = slowPull(20 * time.Second)
		for _, name := range []string{"a", "b", "c", "d"} {
			w.create(app(name, "IfNotPresent"))
		}
		w.sleep(longestEventPatience - time.Second)
		if have := w.events("a"); len(have) != 0 {
			t.Errorf("while the pods start: %q", have)
		}
		w.sleep(time.Second)
		w.wantEvents("a", `Normal Pulling Pulling image "reg.test/team/app:1"`)
	})
}

// After a crowd has started, its events leave the API to the status for a moment.
func TestEventsLingerBehindACrowd(t *testing.T) {
	inWorld(t, func(w *world) {
		began := time.Now()
		w.pull = slowPull(5 * time.Second)
		for i := range 20 {
			w.create(app(fmt.Sprint("p", i), "IfNotPresent"))
		}
		time.Sleep(time.Until(began.Add(6 * time.Second)))
		if have := w.events("p0"); len(have) != 0 || !podReady(w.pod("p0").Status) {
			t.Errorf("a second after the start: Ready %t, events %q", podReady(w.pod("p0").Status), have)
		}
		w.sleep(1500 * time.Millisecond)
		w.wantEvents("p0", "Normal Started Container started")
	})
}
