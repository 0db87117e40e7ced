package node

import (
	"context"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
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

// A peer whose engine is busy with many deletions must not be judged unfit for them, and lose its other pods.
func TestWhichDeletedPodsAreUnattended(t *testing.T) {
	for _, tt := range []struct {
		name, pod string
		crashed   bool
		want      string
	}{
		{"stopped for its deletion", "web", false, ""},
		{"its successor waits", "db", false, "default/db"},
		{"evicted because it was unattended", "web", true, "default/web"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.stop()
				pid := 1 << 30
				w.wrap = func(r runtime.Runtime) runtime.Runtime { return eventless{r, &pid} }
				w.once = &permission{turn: 1, held: true, covers: true}
				w.start()
				w.create("metadata: {name: " + tt.pod + "}\nspec: {containers: [{name: web, image: 'localhost/hello:1'}]}")
				w.sleep(time.Second)
				w.agent.Unattended() // learns its process
				defer w.machine.Stall("")()
				if pid = 0; tt.crashed {
					w.agent.Unattended()
				}
				w.delete(tt.pod, 30)
				w.sleep(10 * time.Second)
				if got := w.agent.Unattended(); got != tt.want {
					t.Errorf("unattended is %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// torn is an engine whose streams of events end at once.
type torn struct{ runtime.Runtime }

func (torn) Events(_ context.Context, ready func(), _ func(runtime.Event)) error {
	ready()
	return runtime.ErrUnavailable
}

func TestAnEngineWithoutEventsIsPolled(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		w.wrap = func(r runtime.Runtime) runtime.Runtime { return torn{r} }
		w.start()
		w.create("metadata: {name: a}\nspec: {containers: [{name: web, image: 'localhost/hello:1'}]}")
		w.sleep(10 * time.Second)
		w.kill("web", 1)
		w.sleep(20 * time.Second)
		if s := w.pod("a").Status.ContainerStatuses[0]; s.RestartCount != 1 || w.agent.Engine() != nil {
			t.Errorf("%d restarts; the engine: %v", s.RestartCount, w.agent.Engine())
		}
	})
}

func TestAPodWaitsForTheEvictedOneThatHasItsClaim(t *testing.T) {
	with := func(name, claim string) *v1.Pod {
		source := v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		return &v1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1.PodSpec{Volumes: []v1.Volume{{VolumeSource: source}}}}
	}
	old, pods := with("old", "data"), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := pods.Add(old); err != nil {
		t.Fatal(err)
	}
	a := &Agent{}
	a.api.pods = corelisters.NewPodLister(pods)
	waits := func(when, claim, want string) {
		if got := a.predecessor(with("new", claim)); got != want {
			t.Errorf("%s it waits for %q, want %q", when, got, want)
		}
	}
	waits("beside a running pod", "data", "")
	old.DeletionTimestamp = new(metav1.Now())
	old.Status.Conditions = []v1.PodCondition{{Type: podoptions.LostCondition, Status: v1.ConditionTrue}}
	waits("after an eviction", "data", "old")
	waits("with another claim", "other", "")
	old.Status.Phase = v1.PodFailed
	waits("after its end", "data", "")
}
