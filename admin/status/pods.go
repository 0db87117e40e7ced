package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// maxWaiting bounds the pods that a status names.
	maxWaiting = 10
	// startTime is how long a pod may take to be Ready beside what its probes wait for. An image that is pulled has a
	// reason of its own after that.
	startTime = 30 * time.Second
)

// Pods counts pods. Each that is not Ready, and not only takes its time, is named with the reason.
// warning is what an Event says of a pod that does not get on, or empty; it is asked for few.
func Pods(pods []*corev1.Pod, now time.Time, warning func(*corev1.Pod) string) adminapi.Pods {
	pods = slices.Clone(pods)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	out := adminapi.Pods{ByPeer: map[string]int{}}
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodSucceeded || podoptions.Done(pod) || replaced(pod, pods) {
			continue
		}
		out.Total++
		out.ByPeer[pod.Spec.NodeName]++
		if podutil.IsPodReady(pod) {
			out.Ready++
			continue
		}
		if len(out.Waiting) == maxWaiting {
			continue
		}
		reason := obstacleOf(pod).why
		if reason == "" && overdue(pod, now) {
			reason = cmp.Or(warning(pod), unreadiness(pod).why)
		}
		if reason != "" {
			out.Waiting = append(out.Waiting, fmt.Sprintf("%s/%s: %s", pod.Namespace, pod.Name, reason))
		}
	}
	return out
}

// replaced reports whether a pod was evicted, and its controller has made another since.
func replaced(pod *corev1.Pod, all []*corev1.Pod) bool {
	if pod.Status.Phase != corev1.PodFailed || pod.Status.Reason != "Evicted" {
		return false
	}
	return slices.ContainsFunc(all, func(other *corev1.Pod) bool {
		return other.Status.Phase != corev1.PodFailed && pod.CreationTimestamp.Before(&other.CreationTimestamp) &&
			ownerOf(other) == ownerOf(pod)
	})
}

// LastWarning is what the newest of these events says; empty: there is none.
func LastWarning(events []corev1.Event) string {
	last, ok := lastEvent(events)
	if !ok {
		return ""
	}
	return last.Reason + ": " + last.Message
}

func lastEvent(events []corev1.Event) (last corev1.Event, ok bool) {
	if len(events) == 0 {
		return last, false
	}
	return slices.MaxFunc(events, func(a, b corev1.Event) int { return lastSeen(a).Compare(lastSeen(b)) }), true
}

// lastSeen is when an event was told last, by either of the API's two ways.
func lastSeen(e corev1.Event) time.Time {
	at := e.LastTimestamp.Time
	if e.Series != nil && e.Series.LastObservedTime.After(at) {
		at = e.Series.LastObservedTime.Time
	}
	if e.EventTime.After(at) {
		at = e.EventTime.Time
	}
	return at
}

// overdue says that a pod which is not Ready has had the time that its start should take. One
// that has ended, ends, prepares itself in an init container, or is [awaiting] has all the time it wants.
func overdue(pod *corev1.Pod, now time.Time) bool {
	if pod.Status.Phase == corev1.PodFailed || pod.DeletionTimestamp != nil || podoptions.Done(pod) ||
		(comparison{}).awaiting(pod) != "" {
		return false
	}
	for _, c := range pod.Status.InitContainerStatuses {
		if c.State.Running != nil && !ptr.Deref(c.Started, false) {
			return false
		}
	}
	since := health.UnreadySince(pod)
	var probes time.Duration
	for _, c := range pod.Spec.Containers {
		own := time.Duration(0)
		for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe} {
			if probe != nil {
				own += time.Duration(probe.InitialDelaySeconds+probe.PeriodSeconds*max(probe.FailureThreshold, probe.SuccessThreshold)) * time.Second
			}
		}
		probes = max(probes, own)
	}
	return now.Sub(since) > startTime+probes
}

// ending says how a container has ended.
func ending(end *corev1.ContainerStateTerminated) string {
	if end.ExitCode == 0 {
		return "exit code 0: its command finished, or a failed probe stopped it"
	}
	return reasoned(fmt.Sprintf("exit code %d (%s)", end.ExitCode, end.Reason), strings.TrimSpace(end.Message))
}
