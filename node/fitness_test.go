package node

import (
	"context"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// eventless is an engine that sends no events.
type eventless struct {
	runtime.Runtime
	pid *int
}

func (e eventless) Events(ctx context.Context, ready func(), _ func(runtime.Event)) error {
	return e.Runtime.Events(ctx, ready, func(runtime.Event) {})
}

func (e eventless) Process(*runtime.Sandbox, string) (int, error) { return *e.pid, nil }

func TestAContainerThatEndsWithoutAnEventIsNoticed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		pid := 1 << 30 // above all that exist
		w.wrap = func(r runtime.Runtime) runtime.Runtime { return eventless{r, &pid} }
		w.start()
		w.create("metadata: {name: a}\nspec: {containers: [{name: web, image: 'localhost/hello:1'}]}")
		w.sleep(time.Second)
		if pod := w.agent.Unattended(); pod != "" {
			t.Errorf("%s has a process", pod)
		}
		pid = 0
		id := w.sandboxes()[0].ID
		w.kill("web", 137)
		resume := w.machine.Stall(id)
		w.sleep(time.Second)
		w.expect("a", "Running ready=True web:running")

		if pod := w.agent.Unattended(); pod != "default/a" {
			t.Errorf("unattended is %q", pod)
		}
		w.sleep(time.Second)
		w.expect("a", "Running ready=False web:running") // while the engine hangs
		resume()
		w.sleep(15 * time.Second)
		if s := w.pod("a").Status.ContainerStatuses[0]; !s.Ready || s.RestartCount != 1 {
			t.Errorf("it is not restarted before the next list: %+v", s)
		}
	})
}
