package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
)

const idlePod = "metadata: {name: a}\nspec:\n  containers: [{name: web, image: \"localhost/hello:1\"}]\n"

// Fencing and volumes read snapshots, so a task must not act before they show the state in which it was started.
func TestEachPhaseSeesItsStatePublished(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(idlePod)
		pod := w.agent.worker("uid-a")
		var seen []string
		read := func(context.Context) (string, bool) {
			return pod.snapshot().ran["phase"], pod.snapshot().podTask == "test"
		}
		pod.call(func(s *podState) {
			s.launch(wholePod, plan.Task{Kind: "test"}, func(task *task) {
				var next func(string, bool)
				next = func(phase string, underWay bool) {
					if seen = append(seen, phase); underWay && phase == "first" {
						task.run(read, next)
						time.Sleep(time.Second)
						s.ran["phase"] = "second"
					}
				}
				task.run(read, next)
			})
			time.Sleep(time.Second) // a task that started at once would read now
			s.ran["phase"] = "first"
		})
		w.sleep(2 * time.Second)
		if have := strings.Join(seen, " "); have != "first second" || pod.snapshot().working {
			t.Errorf("the phases saw %q; a task is under way: %t", have, pod.snapshot().working)
		}
	})
}

func TestAPodAnswersWhileItsInspectionHangs(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(idlePod)
		pod := w.agent.worker("uid-a")
		resume := w.machine.Stall(w.sandboxes()[0].ID)
		pod.send(func(s *podState) {
			s.view.markDirty()
			s.requestStep()
		})
		w.sleep(time.Second)
		began := time.Now()
		if !pod.evict("full", hardGrace, nil, nil) || time.Since(began) > 0 || pod.snapshot().active() {
			t.Errorf("after %s the pod is active: %t", time.Since(began), pod.snapshot().active())
		}
		resume()
		if w.sleep(time.Minute); !pod.discarded() {
			t.Error("the pod is still there")
		}
	})
}

func TestAnIdleOrStoppedWorkerHasNoOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(idlePod)
		pod := w.agent.worker("uid-a")
		pod.mu.Lock()
		if pod.running {
			t.Error("an idle pod has a goroutine")
		}
		pod.mu.Unlock()
		w.stop()
		pod.call(func(*podState) { t.Error("a change was applied after the agent had stopped") })
		w.start()
	})
}

func TestAPodWithUnknownOptionsIsNotStarted(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(withOptions("a", `{"later": 1}`))
		status := w.pod("a").Status.ContainerStatuses[0]
		if waits := status.State.Waiting; len(w.sandboxes()) > 0 || waits == nil ||
			!strings.Contains(waits.Message, podoptions.Annotation+": unknown field") {
			t.Errorf("%d sandboxes, %+v", len(w.sandboxes()), status.State)
		}
	})
}
