package status

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/internal/objects/deviceclaims"
	"github.com/rundigitalplatform/rookery/internal/objects/health"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/podoptions"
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
func Pods(pods []*corev1.Pod, now time.Time, warning func(*corev1.Pod) string) admin.Pods {
	pods = slices.Clone(pods)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	out := admin.Pods{ByPeer: map[string]int{}}
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodSucceeded || podoptions.Done(pod) {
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
		reason := waitingReason(pod)
		if reason == "" && overdue(pod, now) {
			reason = cmp.Or(warning(pod), unreadyReason(pod))
		}
		if reason != "" {
			out.Waiting = append(out.Waiting, fmt.Sprintf("%s/%s: %s", pod.Namespace, pod.Name, reason))
		}
	}
	return out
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
	if pod.Status.Phase == corev1.PodFailed || pod.DeletionTimestamp != nil || podoptions.Done(pod) || awaiting(pod) != "" {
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

// waitingReason is why a pod does not get on, as far as its status has a reason.
func waitingReason(pod *corev1.Pod) string {
	if pod.Status.Reason == "Fenced" {
		return reasoned(pod.Status.Reason, pod.Status.Message)
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse && !gatedByUs(pod, c) {
			return c.Reason + ": " + c.Message
		}
	}
	for _, c := range append(slices.Clone(pod.Status.InitContainerStatuses), pod.Status.ContainerStatuses...) {
		if w := c.State.Waiting; w != nil && w.Reason != "ContainerCreating" && w.Reason != "PodInitializing" {
			if last := c.LastTerminationState.Terminated; last != nil && w.Reason == "CrashLoopBackOff" {
				if last.Reason == endedWithSandbox {
					return c.Name + ": it stopped with its machine or sandbox, and restarts after a back-off"
				}
				return fmt.Sprintf("%s: %s after %s", c.Name, w.Reason, ending(last))
			}
			return fmt.Sprintf("%s: %s %s", c.Name, w.Reason, w.Message)
		}
	}
	return lifecycleReason(pod)
}

// ending says how a container has ended.
func ending(end *corev1.ContainerStateTerminated) string {
	if end.ExitCode == 0 {
		return "exit code 0: its command finished, or a failed probe stopped it"
	}
	return reasoned(fmt.Sprintf("exit code %d (%s)", end.ExitCode, end.Reason), strings.TrimSpace(end.Message))
}

// unreadyReason is what is left to say of a pod whose status and events have no reason.
func unreadyReason(pod *corev1.Pod) string {
	if name := pod.Spec.SchedulerName; pod.Spec.NodeName == "" && name != "" && name != corev1.DefaultSchedulerName {
		return "its scheduler " + name + " has given it no machine"
	}
	if refs, _ := deviceclaims.Of(pod); pod.Spec.NodeName == "" && len(refs) > 0 { // the scheduler skips it without a word
		var names []string
		for _, ref := range refs {
			names = append(names, ref.Name)
		}
		return fmt.Sprintf(`ResourceClaim "%s" not found, or being deleted`, strings.Join(names, `" or "`))
	}
	for _, c := range pod.Status.Conditions {
		if (c.Type == corev1.ContainersReady || c.Type == corev1.PodReady) && c.Status == corev1.ConditionFalse && c.Message != "" {
			return "it is not ready: " + c.Message
		}
	}
	return "it is not ready, and reports no reason"
}

// podCure is what to do about a pod that waits for this reason.
func podCure(namespace, name, reason string) string {
	pod := &metav1.ObjectMeta{Namespace: namespace, Name: name}
	do := "check the pod's events: " + command("describe pod", pod)
	switch {
	case strings.Contains(reason, ": ImagePullBackOff") || strings.Contains(reason, ": ErrImagePull"):
		do = "check the image's name, tag and pull secret: " + command("describe pod", pod) +
			"; without access to its registry: `rookery image load FILE`"
	case strings.Contains(reason, "hostPath type check failed"):
		do = "mount or create that path on the pod's peer; for a Compose project, `rookery compose up` looks for it on all peers"
	case strings.HasSuffix(reason, notRestarted):
		do = fmt.Sprintf("read its log: `rookery crashes -n %s %s`; then restart it with `rookery compose up` or %s. "+
			"With `restart: unless-stopped` it restarts by itself", namespace, name, command("delete pod", pod))
	case strings.Contains(reason, ": CrashLoopBackOff") || strings.Contains(reason, restarted):
		do = fmt.Sprintf("read why it crashed: `rookery crashes -n %s %s`", namespace, name)
	case strings.Contains(reason, "cannot allocate all claims") || strings.Contains(reason, "resourceclaim not available"):
		do = "free a device, or start its DRA driver: `rookery get resourceslices` shows which machines have devices, " +
			"and `rookery get resourceclaims -A` which claims are allocated"
	case strings.Contains(reason, ": device class "):
		do = "install the DRA driver with its DeviceClass, or correct deviceClassName; `rookery get deviceclasses` lists them"
	case regexp.MustCompile(`Insufficient \S+/`).MatchString(reason):
		do = "check the name of the device's resource, and that its plugin runs and has a free one; `rookery describe nodes` lists them"
	case strings.Contains(reason, "Insufficient "):
		do = "lower the pod's resource requests, or add a machine; `rookery describe nodes` shows what is allocated"
	case strings.Contains(reason, `" not found`):
		do = "create the missing object, or correct its name in the manifest; " + command("describe pod", pod) + " shows its use"
	}
	return do
}
