package node

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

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
		for w, snap := range a.snapshots() {
			if eviction.Critical(snap.pod) == group.critical {
				w.call(func(s *podState) { s.shutDown(group.grace) })
				ending = append(ending, w)
			}
		}
		limit, cancel := context.WithTimeout(ctx, group.grace)
		awaitAll(limit, ending, func(w *worker) bool { return w.ended() || w.snapshot().tornDown() })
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

// Announce makes the Node not ready, and has pods that come wait. Those that run go on. Resume takes it back.
func (a *Agent) Announce() { a.node.setStopping(true) }

// Hold keeps pods running until release is called, though they are deleted or Shutdown wants them to end: they serve
// until their successors do. A deletion by force ends them all the same.
func (a *Agent) Hold(pods []types.UID) (release func()) {
	held := slices.DeleteFunc(a.allWorkers(), func(w *worker) bool { return !slices.Contains(pods, w.uid) })
	set := func(is bool) {
		for _, w := range held {
			w.send(func(s *podState) {
				s.ending.held = is
				s.requestStep()
			})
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
		w.call((*podState).resume)
	}
}

// shutDown has the pod end within that time.
func (s *podState) shutDown(grace time.Duration) {
	now := time.Now()
	s.ending.by = now.Add(grace)
	s.ending.followMachine(s.pod, s.begun(), now)
	s.requestStep()
}

// resume lets a pod run again that was stopped for a shutdown.
func (s *podState) resume() {
	e := &s.ending
	e.by = time.Time{}
	if e.halt.Resumes {
		e.halt, e.torn, e.over = plan.Halt{}, notTorn, false
		s.files.ready = false // nothing has followed the sources of its volumes meanwhile
	}
	s.requestStep()
}

// ended reports whether nothing of the pod runs, and that is recorded: on disk if it will run again, else in the API.
func (w *worker) ended() bool {
	switch snap := w.snapshot(); {
	case w.closed():
		return true
	case snap.ending.halt.Resumes:
		return snap.ending.over
	default:
		return snap.tornDown() && podutil.IsPodTerminal(snap.pod)
	}
}
