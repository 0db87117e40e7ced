package node

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

// permission is a lease in the hands of the test, for pods whose name begins with db.
type permission struct {
	mu      sync.Mutex
	turn    int
	held    bool
	covers  bool
	changed func()
}

func (p *permission) Applies(pod *v1.Pod) bool { return strings.HasPrefix(pod.Name, "db") }

func (p *permission) Held() (int, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.turn, p.held
}

func (p *permission) Covers(*runtime.Sandbox) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.covers
}

func (p *permission) Wanted() {}

func (p *permission) set(turn int, held, covers bool) {
	p.mu.Lock()
	p.turn, p.held, p.covers = turn, held, covers
	p.mu.Unlock()
	p.changed()
}

// A pod that must not run twice is started only with a lease that covers it, and after one was lost
// only if it is still this peer's. Others do not mind.
func TestRunsOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		lease := &permission{}
		w.stop()
		w.once = lease
		w.start()
		lease.changed = func() { w.agent.OnceChanged() }
		for _, name := range []string{"db", "web"} {
			w.create("metadata: {name: " + name + "}\nspec: {containers: [{name: " + name + ", image: 'localhost/hello:1'}]}")
		}
		started := func(want string) {
			t.Helper()
			w.sleep(time.Second)
			if got := w.notes(); got != want {
				t.Errorf("have %q, want %q", got, want)
			}
			w.clear()
		}
		started("start web")
		if _, any, known := w.agent.RunningOnce(); !any || !known {
			t.Error("nobody knows that a lease is needed")
		}
		lease.set(1, true, false)
		started("") // a sandbox, and nothing in it
		sandboxes, _, _ := w.agent.RunningOnce()
		if len(sandboxes) != 1 {
			t.Fatalf("%d sandboxes", len(sandboxes))
		}
		lease.set(1, true, true)
		started("start db")

		// Cut off: somebody else kills it.
		lease.set(1, false, true)
		for _, s := range w.sandboxes() {
			for _, c := range s.Containers {
				if s.ID != sandboxes[0].ID {
					continue
				}
				if err := w.machine.Kill(c.ID, 137, false); err != nil {
					t.Fatal(err)
				}
			}
		}
		w.sleep(time.Minute)
		w.clear()
		started("")
		lease.set(2, true, true)
		w.sleep(10 * time.Second)
		started("start db")
		if !strings.Contains(strings.Join(w.events("db"), "\n"), "Fenced") {
			t.Errorf("no event says why it was stopped: %q", w.events("db"))
		}
	})
}

// The API may hear of a pod's binding a moment after the agent.
func TestAPodIsConfirmedThoughTheAPIIsLate(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		var asked atomic.Bool
		w.client.PrependReactor("get", "pods", func(clienttesting.Action) (bool, kruntime.Object, error) {
			return !asked.Swap(true), nil, apierrors.NewForbidden(v1.Resource("pods"), "db", errors.New("no relationship"))
		})
		w.once = &permission{turn: 1, held: true, covers: true}
		w.start()
		w.create(`{metadata: {name: db}, spec: {containers: [{name: db, image: "localhost/hello:1"}]}}`)
		w.expect("db", "Running ready=True db:running")
	})
}

// The lease outlives the agent, and would dismiss the guard of pods that still run.
func TestAnEndedAgentDoesNotSayThatNothingRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		w.once = &permission{}
		w.start()
		w.sleep(time.Second)
		agent := w.agent
		w.stop()
		if _, _, known := agent.RunningOnce(); known || agent.ClaimUsers(func(*v1.Pod, []string, bool) {}) {
			t.Error("it claims to know the pods")
		}
		w.start()
	})
}
