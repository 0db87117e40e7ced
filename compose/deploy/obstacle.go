package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/internal/objects/health"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/rollout"
)

const (
	// tellAfter is how long a start or a stop may take before the verb says what it waits for.
	tellAfter = 4 * time.Second
	// errorPatience outlasts an error that the node's next try mends.
	errorPatience = 10 * time.Second
	// fencePatience outlasts the fencing of a lost pod, which frees its replicated volumes.
	fencePatience = 20 * time.Second
	// sandboxPatience outlasts five more tries to make a pod's sandbox.
	sandboxPatience = 45 * time.Second
	// placePatience outlasts the wait for a volume that moves or fails over, and for the pod that had it.
	placePatience = 90 * time.Second
)

// obstacle is why a container has not started. The zero value: nothing is known but that it takes time.
type obstacle struct {
	text string
	// patience is how long it may last before the verb gives up; 0: for ever.
	patience time.Duration
	// unplaced: no peer suits its pod.
	unplaced bool
}

// obstacleOf reads the status of a pod whose container has not started.
func obstacleOf(pod *v1.Pod, container string) obstacle {
	if health.Silenced(pod) {
		text := "waits for " + pod.Spec.NodeName + ", which is unreachable or cannot do its work: see `rookery status`"
		return obstacle{text: text, patience: placePatience, unplaced: true}
	}
	for _, c := range pod.Status.Conditions {
		switch {
		case c.Type != v1.PodScheduled || c.Status != v1.ConditionFalse:
		case c.Reason != v1.PodReasonSchedulingGated:
			return obstacle{text: placeMessage(pod, c.Message), patience: placePatience, unplaced: true}
		case c.Message == podoptions.Waits(pod): // not the API's own text
			return obstacle{text: c.Message}
		}
	}
	waiting := statusOf(pod, container).State.Waiting
	switch {
	case pod.Status.Phase == v1.PodFailed:
		return obstacle{text: pod.Status.Reason + ": " + pod.Status.Message, patience: errorPatience}
	case waiting == nil || waiting.Message == "":
		return obstacle{}
	case (health.Patience{}).OfContainer(pod, statusOf(pod, container)).Grade >= health.Blocked:
		return obstacle{text: waiting.Message, patience: errorPatience}
	}
	return obstacle{text: waiting.Message}
}

// eventObstacle reads the last warning of a pod whose status says nothing. The warning outlasts its cause.
func eventObstacle(pod *v1.Pod, warning v1.Event) obstacle {
	if warning.Reason == "FailedCreatePodSandBox" && !hasSandbox(pod) {
		return obstacle{text: warning.Message, patience: sandboxPatience}
	}
	return obstacle{text: warning.Message}
}

// volumeObstacle is about a late pod of which nothing is known: its peer waits minutes for a volume before it warns.
func volumeObstacle(pod *v1.Pod) obstacle {
	if pod.Spec.NodeName == "" || hasSandbox(pod) || len(health.Claims(&pod.Spec)) == 0 {
		return obstacle{}
	}
	return obstacle{text: "waits for its volumes: if that lasts, `rookery status` says why"}
}

func hasSandbox(pod *v1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c v1.PodCondition) bool {
		return c.Type == v1.PodReadyToStartContainers && c.Status == v1.ConditionTrue
	})
}

// placeMessage shortens what the scheduler says of a pod that no peer suits.
func placeMessage(pod *v1.Pod, message string) string {
	message = health.WithoutPreemption(message)
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.NodeAffinity == nil || !strings.Contains(message, "untolerated taint") {
		return message
	}
	required := ptr.Deref(affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution, v1.NodeSelector{})
	for _, term := range required.NodeSelectorTerms {
		for _, rule := range term.MatchExpressions {
			if rule.Key == v1.LabelHostname && rule.Operator == v1.NodeSelectorOpIn {
				return "waits for " + strings.Join(rule.Values, " or ") + ", to which it is pinned: see `rookery status`"
			}
		}
	}
	return message
}

// updateObstacle is why a workload still has old pods. A rolling update goes on only when the new ones are ready.
func updateObstacle(w *workload) obstacle {
	switch held := w.view.Held(); held.Reason {
	case "":
	case health.PullingImage:
		return obstacle{text: held.Why}
	default:
		return obstacle{text: "its update is held, and the previous version runs: " + held.Why, patience: errorPatience}
	}
	for _, c := range w.currentContainers() {
		err := c.failure()
		if c.State == Restarting {
			err = fmt.Errorf("container %s exits with code %d: see `rookery compose logs %s`", c.Name, c.ExitCode, c.Service)
		}
		switch {
		case err != nil && w.Annotations[rollout.UndoAnnotation] == rollout.UndoAuto:
			return obstacle{text: "waits for its update to be rolled back: " + err.Error()}
		case err != nil:
			return obstacle{text: "its update pauses, since " + err.Error(), patience: errorPatience}
		}
	}
	return obstacle{text: "waits for the containers that it replaces"}
}

// hookFailure is the failure of the pre_start hook for which a container is not started, or nil.
func (c Container) hookFailure() *failedHook {
	if c.pod == nil || c.runs() {
		return nil
	}
	for i, status := range c.pod.Status.InitContainerStatuses {
		end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if c.pod.Spec.InitContainers[i].RestartPolicy == nil && status.State.Running == nil && end != nil && end.ExitCode != 0 {
			return &failedHook{c: c, container: status.Name, index: i, end: end}
		}
	}
	return nil
}

// failedHook is the run of an init container.
type failedHook struct {
	c         Container
	container string
	index     int
	end       *v1.ContainerStateTerminated
}

func (h *failedHook) Error() string {
	return fmt.Sprintf("service %q pre_start[%d] exited with code %d: see `rookery -n %s logs %s -c %s`",
		h.c.Service, h.index, h.end.ExitCode, h.c.pod.Namespace, h.c.Pod, h.container)
}

// warnings returns the last warning event of each object. They only explain a wait, so that one which cannot read them
// goes on without.
func (p *Project) warnings(ctx context.Context) map[types.UID]v1.Event {
	last := map[types.UID]v1.Event{}
	events, err := p.api.CoreV1().Events(p.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "type=" + v1.EventTypeWarning})
	if err != nil {
		return last
	}
	for _, event := range events.Items {
		if before := last[event.InvolvedObject.UID]; !event.LastTimestamp.Before(&before.LastTimestamp) {
			last[event.InvolvedObject.UID] = event
		}
	}
	return last
}

// creationError is why a workload's controller cannot create its pods, such as a quota.
func creationError(s *snapshot, w *workload, warnings map[types.UID]v1.Event) obstacle {
	for _, o := range append(s.objects.of(kindReplicaSet), s.objects[w.key()]) {
		event := warnings[o.GetUID()]
		if event.Reason == "FailedCreate" && (o.GetUID() == w.UID || metav1.IsControlledBy(o, w)) {
			return obstacle{text: event.Message, patience: placePatience}
		}
	}
	return obstacle{}
}
