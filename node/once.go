package node

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Once is a permission for pods that must not run twice in the cluster: a peer that is cut off loses
// it, and its pods are stopped by somebody else than this agent. Its methods must not block.
type Once interface {
	// Applies tells whether the pod needs it.
	Applies(pod *v1.Pod) bool
	// Held tells whether such pods may run. turn changes when it was lost in between.
	Held() (turn int, held bool)
	// Covers tells whether all that runs in the sandbox is stopped when it is lost.
	Covers(s *runtime.Sandbox) bool
	// Wanted says that [Agent.RunningOnce] has changed.
	Wanted()
}

// confirm is a task that looks whether the pod is still this peer's.
const confirm plan.Kind = "confirm pod"

// RunningOnce are the sandboxes of pods that must not run twice, and whether there are such pods at
// all; known is false until the agent knows what runs, and once it has ended.
func (a *Agent) RunningOnce() (sandboxes []*runtime.Sandbox, any, known bool) {
	known = a.EachOnce(func(_ *v1.Pod, s *runtime.Sandbox, _ bool) {
		if any = true; s != nil {
			sandboxes = append(sandboxes, s)
		}
	})
	return sandboxes, any, known
}

// EachOnce calls each for the pods that must not run twice; s is nil for one without a sandbox. known is as for
// [Agent.RunningOnce].
func (a *Agent) EachOnce(each func(pod *v1.Pod, s *runtime.Sandbox, ending bool)) (known bool) {
	if a.cfg.Once == nil || !a.isListed() {
		return a.cfg.Once == nil
	}
	for _, w := range a.allWorkers() {
		w.mu.Lock()
		pod, s, ending := w.pod, w.view.sandbox, w.ending
		w.mu.Unlock()
		if !ending.over && a.cfg.Once.Applies(pod) {
			each(pod, s, !ending.halt.Since.IsZero())
		}
	}
	return !a.isClosed()
}

func (c *Config) paused(pod *v1.Pod, since time.Time) bool {
	return c.Paused != nil && c.Paused(pod, since)
}

// OnceChanged has the agent look again at what [Once] says.
func (a *Agent) OnceChanged() {
	if a.cfg.Once == nil {
		return
	}
	for _, w := range a.allWorkers() {
		if a.cfg.Once.Applies(w.spec()) {
			w.kick()
		}
	}
}

// fenced tells whether nothing may be started for the pod now, because it might run elsewhere too.
// Called with mu.
func (w *worker) fenced() bool {
	once := w.a.cfg.Once
	if w.a.cfg.paused(w.pod, time.Now()) { // Podman would hang on it; one that has to end is released first
		w.tellOnce("paused", v1.EventTypeWarning, "Fenced", "This peer is cut off from the others: "+
			"the pod is paused, and goes on unless it is replaced meanwhile")
		once.Wanted()
		return true
	}
	delete(w.reports.events, "paused")
	if once == nil || !w.ending.halt.Since.IsZero() || !once.Applies(w.pod) {
		return false
	}
	turn, held := once.Held()
	switch {
	case !held:
		if w.view.sandbox != nil && w.admission.turn != 0 {
			w.tellOnce("fenced", v1.EventTypeWarning, "Fenced", "This peer was cut off from the others, or cannot do its work: "+
				"the pod is stopped here, so that it does not run twice")
		}
	case w.admission.turn != turn:
		if w.busy[""] == nil {
			w.launchWhole(task{Task: plan.Task{Kind: confirm}}, "FailedSync", "Failed to confirm that the pod is still "+
				"assigned to this peer: %v",
				func(ctx context.Context) error { return w.confirm(ctx, turn) })
		}
		return true
	case w.view.sandbox == nil || once.Covers(w.view.sandbox):
		return false
	}
	once.Wanted()
	return true
}

// leaseLost tells whether the pod needs a lease, and has not had one since it was last confirmed. Called with mu.
func (w *worker) leaseLost() bool {
	if w.a.cfg.Once == nil || !w.a.cfg.Once.Applies(w.pod) {
		return false
	}
	turn, held := w.a.cfg.Once.Held()
	return !held || turn != w.admission.turn
}

// confirm asks the API, which by now has all that was decided while this peer was cut off.
func (w *worker) confirm(ctx context.Context, turn int) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	pod := w.spec()
	now, err := allowed(ctx, func() (*v1.Pod, error) {
		return w.a.cfg.Client.CoreV1().Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
	})
	if err != nil {
		return err
	}
	if now.UID != pod.UID || now.DeletionTimestamp != nil {
		return fmt.Errorf("it was replaced") // the news is on its way
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.admission.turn = turn
	w.files.ready = false // its volumes may have gone on elsewhere meanwhile
	delete(w.reports.events, "fenced")
	return nil
}
