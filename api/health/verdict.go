package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// Settling is how long a container without a probe has to run before it counts: it is ready between two crashes.
	Settling = 10 * time.Second
	// crashLoop is the number of restarts from which a container that is down again has failed.
	crashLoop = 3
)

// Grade is ordered, the worst last.
type Grade int

// The grades.
const (
	Healthy  Grade = iota
	Starting       // it is not ready, and nothing is known to be wrong
	Waiting        // it is not scheduled, is being set up, or has crashed and may recover
	Blocked        // it lacks an image, a Secret or the like, which may still come
	Failed         // waiting will not help
)

// Reason names what obstructs a pod. Any reason that Kubernetes gives a waiting container or an unscheduled pod is one.
type Reason string

// The reasons that callers tell apart.
const (
	Unschedulable Reason = corev1.PodReasonUnschedulable
	Gated         Reason = corev1.PodReasonSchedulingGated
	CrashLoop     Reason = "CrashLoopBackOff"
	Interrupted   Reason = "Interrupted" // a container has stopped with its machine or sandbox, and is in a back-off
	Exited        Reason = "Exited"      // a container has failed, and its restart policy leaves it so
	Unhealthy     Reason = "Unhealthy"   // by Docker's health check
	Fenced        Reason = "Fenced"
	HeldBack      Reason = "HeldBack" // a rehearsal does not let the pod mount a share
	invalidImage  Reason = "InvalidImageName"
)

// LacksImage tells whether the reason is that a container does not get its image.
func (r Reason) LacksImage() bool {
	return r == invalidImage || r == "ErrImagePull" || r == "ImagePullBackOff" || r == "ErrImageNeverPull"
}

// EndedWithSandbox is the reason of a container that has not crashed, but was gone with its machine or sandbox.
const EndedWithSandbox = "ContainerStatusUnknown"

// Verdict is a grade with its reason. The zero value is healthy.
type Verdict struct {
	Grade Grade
	// Reason is empty for what is usual during a start or a restart.
	Reason Reason
	// Why is for people. Detail adds what the container has said, which may change at each try.
	Why, Detail string
	// Crashed: it is about the end of a container, which `rookery crashes` has the log of.
	Crashed bool
}

// Patience is what a caller forgives. The zero value forgives nothing, and takes a restarted container as it is now.
type Patience struct {
	// Since is when the attempt began. A container that has ended before then has not failed.
	Since time.Time
	// Now, unless it is zero, has a restarted container count as healthy only after [Settling].
	Now time.Time
}

// worst returns the first of the verdicts with the highest grade.
func worst(all []Verdict) Verdict {
	return slices.MaxFunc(append(all, Verdict{}), func(a, b Verdict) int { return cmp.Compare(a.Grade, b.Grade) })
}

// OfPods returns the worst verdict on the pods of one version, and that pod. It leaves out those that their controller
// replaces, because they terminate or were evicted. Whether enough are ready is that controller's count.
func (p Patience) OfPods(pods []*corev1.Pod) (verdict Verdict, of *corev1.Pod) {
	for _, pod := range pods {
		if v := p.OfPod(pod); v.Grade > verdict.Grade && pod.DeletionTimestamp == nil && pod.Status.Phase != corev1.PodFailed {
			verdict, of = v, pod
		}
	}
	return verdict, of
}

// OfPod is healthy for one that is ready, or has done its work.
func (p Patience) OfPod(pod *corev1.Pod) Verdict { return worst(p.allOfPod(pod)) }

// Obstacle is the worst verdict on a pod that has a [Reason]. It is zero if the pod runs, or only takes its time.
func Obstacle(pod *corev1.Pod) Verdict {
	return worst(slices.DeleteFunc(Patience{}.allOfPod(pod), func(v Verdict) bool { return v.Reason == "" }))
}

func (p Patience) allOfPod(pod *corev1.Pod) (all []Verdict) {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded || podoptions.Done(pod):
		return nil
	case pod.Status.Phase == corev1.PodFailed:
		all = append(all, Verdict{Grade: Failed, Why: strings.TrimSuffix("has failed: "+pod.Status.Message, ": ")})
	case !Ready(pod):
		all = append(all, Verdict{Grade: Starting, Why: "is not ready"})
	}
	if Reason(pod.Status.Reason) == Fenced { // that is why its containers have ended
		return append(all, Verdict{Grade: Waiting, Reason: Fenced, Why: pod.Status.Message})
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		all = append(all, p.allOfContainer(pod, c)...)
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			all = append(all, Verdict{Grade: Waiting, Reason: Reason(c.Reason), Why: "not scheduled: " + WithoutPreemption(c.Message)})
		}
	}
	return all
}

// WithoutPreemption shortens a message of the scheduler by its second account of all nodes.
func WithoutPreemption(message string) string {
	message, _, _ = strings.Cut(message, " preemption:")
	return message
}

// OfContainer leaves readiness to [Patience.OfPod].
func (p Patience) OfContainer(pod *corev1.Pod, c corev1.ContainerStatus) Verdict {
	return worst(p.allOfContainer(pod, c))
}

func (p Patience) allOfContainer(pod *corev1.Pod, c corev1.ContainerStatus) []Verdict {
	waits := cmp.Or(c.State.Waiting, &corev1.ContainerStateWaiting{})
	v := Verdict{Reason: Reason(waits.Reason)}
	if v.Reason == "ContainerCreating" || v.Reason == "PodInitializing" {
		v.Reason = ""
	}
	switch state := podoptions.StateOf(pod, c.Name); {
	case v.Reason == invalidImage:
		v.Grade, v.Why = Failed, fmt.Sprintf("container %s cannot start: %s %.500s", c.Name, waits.Reason, waits.Message)
		return []Verdict{v}
	case v.Reason.LacksImage(): // then an earlier end was of another image
		v.Grade, v.Why = Blocked, strings.TrimSuffix("the image "+c.Image+" cannot be pulled: "+waits.Message, ": ")
		return []Verdict{v}
	case strings.Contains(waits.Reason, "Err") || v.Reason == HeldBack:
		v.Grade, v.Why = Blocked, fmt.Sprintf("container %s cannot start: %s", c.Name, waits.Message)
	case v.Reason != "" || waits.Message != "":
		v.Grade, v.Why = Waiting, fmt.Sprintf("container %s: %s", c.Name, waits.Message)
	case state.Health == "unhealthy":
		v.Grade, v.Reason, v.Why = Waiting, Unhealthy, "container "+c.Name+" fails its health check"
		v.Detail = fmt.Sprintf("%.200s", strings.Join(strings.Fields(state.Output), " "))
	}
	return []Verdict{p.ofEnd(pod, c), v, ofReport(pod, c.Name)}
}

// ofEnd judges how a container has last ended.
func (p Patience) ofEnd(pod *corev1.Pod, c corev1.ContainerStatus) Verdict {
	end, running := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated), c.State.Running
	backsOff := c.State.Waiting != nil && Reason(c.State.Waiting.Reason) == CrashLoop
	if end == nil && backsOff { // the end is not on record
		end = &corev1.ContainerStateTerminated{ExitCode: -1}
	}
	state := podoptions.StateOf(pod, c.Name)
	stays := state.Stays
	isInit := slices.ContainsFunc(pod.Spec.InitContainers, func(init corev1.Container) bool { return init.Name == c.Name })
	if end == nil || state.Stopped || state.Pending != "" || c.State.Terminated != nil && end.ExitCode == 0 && (stays || isInit) ||
		running != nil && (p.Now.IsZero() || p.Now.Sub(running.StartedAt.Time) > Settling) {
		return Verdict{}
	}
	v := Verdict{Grade: Waiting, Why: fmt.Sprintf("container %s exits with code %d", c.Name, end.ExitCode), Crashed: true}
	if !slices.Contains([]string{"", "Error", "Completed"}, end.Reason) {
		v.Why += " (" + end.Reason + ")"
	}
	if v.Detail = strings.TrimSpace(end.Message); end.ExitCode == 0 {
		v.Detail = "its command finished, or a failed probe stopped it"
	}
	switch {
	case stays:
		v.Reason, v.Why = Exited, v.Why+", and is not restarted"
	case backsOff && end.Reason == EndedWithSandbox:
		why := "container " + c.Name + " stopped with its machine or sandbox, and restarts after a back-off"
		return Verdict{Grade: Waiting, Reason: Interrupted, Why: why}
	case backsOff:
		v.Reason = CrashLoop
	}
	switch {
	case running != nil || end.FinishedAt.Time.Before(p.Since):
	case stays:
		v.Grade = Failed
	case podoptions.Crashes(pod, c) >= crashLoop:
		v.Grade, v.Why = Failed, fmt.Sprintf("%s, and has crashed %d times", v.Why, podoptions.Crashes(pod, c))
	}
	return v
}

// Ready tells whether a pod has that condition.
func Ready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// Silenced tells whether the leader has called a pod not ready in place of its peer. The rest of its status may be stale.
func Silenced(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Reason == "NodeStatusUnknown"
	})
}

// UnreadySince is since when a pod that is not ready has been so.
func UnreadySince(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.LastTransitionTime.After(pod.CreationTimestamp.Time) {
			return c.LastTransitionTime.Time
		}
	}
	return pod.CreationTimestamp.Time
}

// StartError is the runtime's message if a container's process could not be started, as for a command that is not there.
func StartError(pod *corev1.Pod, container string) string {
	for _, status := range pod.Status.ContainerStatuses {
		end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if status.Name == container && status.State.Running == nil && end != nil &&
			(end.Reason == "StartError" || end.Reason == "ContainerCannotRun") {
			return end.Message
		}
	}
	return ""
}
