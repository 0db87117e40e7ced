package node

import (
	"context"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/plan"
)

// Shutdown ends the pods of this peer because the machine is about to stop: first the
// ordinary ones, then those of critical priority, each with its own grace but no more
// than it is given here. A pod that would come back after a loss of power is not over: it
// runs again after the boot, from what is on disk. Others have failed, as with kubelet. The
// Node is not ready from then on, and pods that come wait. It returns when all have ended,
// those that run again are on disk and those that failed in the API, or ctx ends. Resume takes it back; the
// next daemon knows nothing of it.
func (a *Agent) Shutdown(ctx context.Context, ordinary, critical time.Duration) {
	a.Announce()
	a.log.Info("the machine is about to stop: its pods are ended", "grace", ordinary, "critical", critical)
	for _, group := range []struct {
		critical bool
		grace    time.Duration
	}{{false, ordinary}, {true, critical}} {
		var ending []*worker
		for _, w := range a.allWorkers() {
			if eviction.Critical(w.spec()) == group.critical {
				w.shutdown(group.grace)
				ending = append(ending, w)
			}
		}
		limit, cancel := context.WithTimeout(ctx, group.grace)
		awaitAll(limit, ending, func(w *worker) bool { return w.ended() || w.tornDown() })
		report, cancelReport := context.WithTimeout(limit, reportTime)
		awaitAll(report, ending, (*worker).ended)
		cancelReport()
		cancel()
	}
}

// reportTime bounds the wait for the API to record that pods have ended, which it cannot do without a quorum.
const reportTime = 8 * time.Second

// awaitAll returns when each worker has been done, or when ctx ends.
func awaitAll(ctx context.Context, workers []*worker, done func(*worker) bool) {
	for _, w := range workers {
		for !done(w) && ctx.Err() == nil {
			backoff.Sleep(ctx, 50*time.Millisecond)
		}
	}
}

// tornDown reports whether the pod's containers have stopped, and no cleanup is under way.
func (w *worker) tornDown() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ending.torn > 0 && w.busy[""] == nil
}

// Announce makes the Node not ready, and has pods that come wait. Those that run go on. Resume takes it back.
func (a *Agent) Announce() { a.node.setStopping(true) }

// Hold keeps pods running until release is called, though they are deleted or Shutdown wants them to end: they serve
// until their successors do. A deletion by force ends them all the same.
func (a *Agent) Hold(pods []types.UID) (release func()) {
	held := slices.DeleteFunc(a.allWorkers(), func(w *worker) bool { return !slices.Contains(pods, w.spec().UID) })
	set := func(is bool) {
		for _, w := range held {
			w.mu.Lock()
			w.ending.held = is
			w.mu.Unlock()
			w.kick()
		}
	}
	set(true)
	return func() { set(false) }
}

// Resume is called when the machine stays up after all, when Shutdown has returned: the
// Node is ready again, pods are taken, and those run again that would have after the boot.
func (a *Agent) Resume() {
	if !a.node.setStopping(false) {
		return
	}
	a.log.Info("the machine does not stop: its pods run again")
	for _, w := range a.allWorkers() {
		w.resume()
	}
}

const (
	terminated      = "Terminated"
	shutdownMessage = "Pod was terminated in response to imminent node shutdown."
	// leastGrace keeps a pod that ends late from being taken for one that is deleted by force.
	leastGrace = time.Second
)

// shutdown has the pod end within that time.
func (w *worker) shutdown(grace time.Duration) {
	w.mu.Lock()
	w.ending.by = time.Now().Add(grace)
	w.haltWithMachine(time.Now())
	w.mu.Unlock()
	w.kick()
}

// haltWithMachine begins the end of the pod if the machine stops, or shortens one that has begun. Called with mu.
func (w *worker) haltWithMachine(now time.Time) {
	switch halt := &w.ending.halt; {
	case w.ending.by.IsZero():
	case !halt.Since.IsZero():
		halt.Grace = min(halt.Grace, max(w.ending.by.Sub(halt.Since), leastGrace))
	case !w.ending.held:
		*halt = plan.Halt{Since: now, Grace: min(plan.PodGrace(w.pod), max(w.ending.by.Sub(now), leastGrace)), Resumes: plan.Resumes(w.pod) || !w.begun()}
		if !halt.Resumes {
			w.ending.reason, w.ending.message = terminated, shutdownMessage
			w.ending.disruption = &v1.PodCondition{
				Type: v1.DisruptionTarget, Status: v1.ConditionTrue, LastTransitionTime: metav1.Now(),
				Reason: v1.PodReasonTerminationByKubelet, Message: shutdownMessage,
			}
		}
	}
}

// resume lets a pod run again that was ended with the machine.
func (w *worker) resume() {
	w.mu.Lock()
	w.ending.by = time.Time{}
	if w.ending.halt.Resumes {
		// Its volumes are set up once more, for nothing has followed their sources.
		w.ending.halt, w.ending.torn, w.ending.over, w.files.ready = plan.Halt{}, 0, false, false
	}
	w.mu.Unlock()
	w.kick()
}

// ended: nothing of the pod runs, and that is where it has to be known.
func (w *worker) ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.steps.closed || w.ending.halt.Resumes {
		return w.steps.closed || w.ending.over
	}
	phase := w.pod.Status.Phase
	return w.ending.torn > 0 && w.busy[""] == nil && (phase == v1.PodFailed || phase == v1.PodSucceeded)
}
