package node

import (
	"context"
	"errors"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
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

// confirmAgain is the pause after a failed confirmation. It is short, because a pod that is paused or stopped waits for it.
const confirmAgain = 200 * time.Millisecond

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
	for _, snap := range a.snapshots() {
		if !snap.ending.over && a.cfg.Once.Applies(snap.pod) {
			each(snap.pod, snap.sandbox, snap.ending.begun())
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
	for w, snap := range a.snapshots() {
		if a.cfg.Once.Applies(snap.pod) {
			w.kick()
		}
	}
}

// fenced reports whether nothing may be started for the pod now, because it might also run elsewhere.
func (s *podState) fenced() bool {
	once := s.a.cfg.Once
	if s.a.cfg.paused(s.pod, time.Now()) { // Podman would hang on it. A pod that has to end is released first
		s.warnOnce("paused", "Fenced", "This peer is cut off from the others: "+
			"the pod is paused, and goes on unless it is replaced meanwhile")
		s.afterPublish(once.Wanted)
		return true
	}
	delete(s.notices, "paused")
	if once == nil || s.ending.begun() || !once.Applies(s.pod) {
		return false
	}
	turn, held := once.Held()
	switch {
	case !held:
		if s.view.sandbox != nil && s.admission.turn != 0 {
			s.warnOnce("fenced", "Fenced", "This peer was cut off from the others, or cannot do its work: "+
				"the pod is stopped here, so that it does not run twice")
		}
	case s.admission.turn != turn:
		if s.tasks[wholePod] == nil {
			s.launchForPod(plan.Task{Kind: confirm}, "FailedSync",
				"Failed to confirm that the pod is still assigned to this peer: %v",
				func(t sandboxTask) { t.confirm(turn) })
		}
		return true
	case s.view.sandbox == nil || once.Covers(s.view.sandbox):
		return false
	}
	s.afterPublish(once.Wanted)
	return true
}

// leaseLost reports whether the pod needs a lease, and has been without one since it was last confirmed.
func (s *podState) leaseLost() bool {
	once := s.a.cfg.Once
	if once == nil || !once.Applies(s.pod) {
		return false
	}
	turn, held := once.Held()
	return !held || turn != s.admission.turn
}

// confirm allows the pod to run during that turn of the lease, if it is still this peer's.
func (t sandboxTask) confirm(turn int) {
	s := t.state
	t.try(s.podContext.checkAssigned, t.then(func() {
		s.admission.turn = turn
		s.files.ready = false // its volumes may have failed over meanwhile
		delete(s.notices, "fenced")
	}))
}

// checkAssigned asks the API, which by now has all that was decided while this peer was cut off.
func (p podContext) checkAssigned(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	now, err := allowed(ctx, func() (*v1.Pod, error) {
		return p.a.cfg.Client.CoreV1().Pods(p.pod.Namespace).Get(ctx, p.pod.Name, metav1.GetOptions{})
	})
	if err == nil && (now.UID != p.pod.UID || now.DeletionTimestamp != nil) {
		err = errors.New("it was replaced") // the informer is about to say so
	}
	if err != nil {
		backoff.Sleep(ctx, confirmAgain)
	}
	return err
}
