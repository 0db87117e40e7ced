package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

const (
	// tellAfter is how long a start or a stop may take before the verb says what it waits for.
	tellAfter = 4 * time.Second
	// silence is how long a start may be [health.Unreported]. It outlasts a failover.
	silence = 90 * time.Second
	// retriedAnnotation of a Deployment has the leader check its held update again.
	retriedAnnotation = "compose.rookery.io/retried"
)

// blockedOnPeer tells whether a container's peer has given up hope. An order has it try again at once.
func blockedOnPeer(c container.Container) bool {
	return c.Pod != nil && podoptions.ReportOf(c.Pod, c.Spec.Name).Obstacle.Blocked
}

// blockedOnPeer tells whether that holds for all containers of a workload.
func (w *workload) blockedOnPeer() bool {
	return len(w.Current) > 0 && !slices.ContainsFunc(w.CurrentContainers(), func(c container.Container) bool { return !blockedOnPeer(c) })
}

// updateOf is the verdict on a workload that still has old pods. A rolling update goes on only when the new ones are ready.
func updateOf(w *workload) health.Start {
	for _, c := range w.CurrentContainers() {
		switch err := failure(c); {
		case err != nil && w.Annotations[rollout.UndoAnnotation] == rollout.UndoAuto:
			return health.Start{Why: "waits for its update to be rolled back: " + err.Error()}
		case err != nil:
			return health.Start{Outlook: health.Stuck, Why: "its update pauses, since " + err.Error()}
		}
	}
	start := health.Start{Why: "waits for the containers that it replaces"}
	if slices.ContainsFunc(w.Pods, lingers) {
		start.Outlook = health.Unreported
	}
	return start
}

// lingers tells whether a deleted pod is still there although nothing is known to run in it.
func lingers(pod *v1.Pod) bool {
	runs := func(s v1.ContainerStatus) bool { return s.State.Running != nil }
	return pod.DeletionTimestamp != nil && !slices.ContainsFunc(pod.Status.ContainerStatuses, runs)
}

// creationOf is the verdict on a workload that lacks pods. Its controller does not tell whether a refusal will pass.
func creationOf(s *snapshot, w *workload) health.Start {
	start := health.Start{Outlook: health.Unreported, Why: w.View.Refused}
	if pod := s.lostOf(w); pod != nil && start.Why == "" && len(health.Claims(&pod.Spec)) > 0 { // Recreate waits until it is fenced
		start.Why = fmt.Sprintf("waits for %s, which is unreachable and may still use its volume: see `rookery status`",
			pod.Spec.NodeName)
	}
	return start
}

// holdOf is the verdict on an update that is held. The hold may be from before the verb, or from before other updates
// have made room. So it is believed only when the leader has checked again after those.
func (t *starter) holdOf(ctx context.Context, s *snapshot, w *workload) (health.Start, error) {
	held := w.View.Held()
	start := health.Start{Why: "its update is held, and the previous version runs: " + held.Why}
	mark, asked := t.retried[w.key()]
	switch {
	case held.Reason == health.PullingImage:
		start.Why = held.Why
		delete(t.retried, w.key())
	case held.Reason == health.Unschedulable && slices.ContainsFunc(s.workloads, (*workload).makesRoom):
		delete(t.retried, w.key())
	case w.Kind != kindDeployment: // only there an annotation changes the generation
		start.Outlook = health.Stuck
	case !asked:
		t.retried[w.key()] = w.Generation
		return start, t.patch(ctx, w.key(), now(), "metadata", "annotations", retriedAnnotation)
	case w.Generation > mark:
		start.Outlook = health.Stuck
	}
	return start, nil
}

// makesRoom tells whether pods of the workload are ending.
func (w *workload) makesRoom() bool {
	return slices.ContainsFunc(w.Pods, func(pod *v1.Pod) bool { return pod.DeletionTimestamp != nil && !lingers(pod) })
}

// hookFailure is the failure of the pre_start hook for which a container is not started, or nil.
func hookFailure(c container.Container) *failedHook {
	if c.Pod == nil || c.Active() {
		return nil
	}
	for i, status := range c.Pod.Status.InitContainerStatuses {
		end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if c.Pod.Spec.InitContainers[i].RestartPolicy == nil && status.State.Running == nil && end != nil && end.ExitCode != 0 {
			return &failedHook{c: c, container: status.Name, index: i, end: end}
		}
	}
	return nil
}

// failedHook is the run of an init container.
type failedHook struct {
	c         container.Container
	container string
	index     int
	end       *v1.ContainerStateTerminated
}

func (h *failedHook) Error() string {
	return fmt.Sprintf("service %q pre_start[%d] exited with code %d: see `rookery -n %s logs %s -c %s`",
		h.c.Service, h.index, h.end.ExitCode, h.c.Pod.Namespace, h.c.PodName(), h.container)
}
