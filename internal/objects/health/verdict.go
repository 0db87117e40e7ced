package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/podoptions"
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

// Verdict is a grade with its reason. The zero value is healthy.
type Verdict struct {
	Grade Grade
	Why   string
	// Crashed: the reason is the end of a container, which `rookery crashes` has the log of.
	Crashed bool
}

// Patience is what a caller forgives. The zero value forgives nothing, and takes a restarted container as it is now.
type Patience struct {
	// Since is when the attempt began. A container that has ended before then has not failed.
	Since time.Time
	// Now, unless it is zero, has a restarted container count as healthy only after [Settling].
	Now time.Time
}

func worse(a, b Verdict) Verdict {
	if b.Grade > a.Grade {
		return b
	}
	return a
}

// OfPods returns the worst verdict on the pods of one version, and that pod. It leaves out those that their controller
// replaces, because they terminate or were evicted. Whether enough are ready is that controller's count.
func (p Patience) OfPods(pods []*corev1.Pod) (worst Verdict, of *corev1.Pod) {
	for _, pod := range pods {
		if v := p.OfPod(pod); v.Grade > worst.Grade && pod.DeletionTimestamp == nil && pod.Status.Phase != corev1.PodFailed {
			worst, of = v, pod
		}
	}
	return worst, of
}

// OfPod is healthy for one that is ready, or has done its work.
func (p Patience) OfPod(pod *corev1.Pod) (v Verdict) {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded || podoptions.Done(pod):
		return v
	case pod.Status.Phase == corev1.PodFailed:
		return Verdict{Grade: Failed, Why: strings.TrimSuffix("has failed: "+pod.Status.Message, ": ")}
	case !Ready(pod):
		v = Verdict{Grade: Starting, Why: "is not ready"}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		v = worse(v, p.OfContainer(pod, c))
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			why, _, _ := strings.Cut(c.Message, " preemption:")
			v = worse(v, Verdict{Grade: Waiting, Why: "not scheduled: " + why})
		}
	}
	return v
}

// OfContainer leaves readiness to [Patience.OfPod].
func (p Patience) OfContainer(pod *corev1.Pod, c corev1.ContainerStatus) Verdict {
	waits := cmp.Or(c.State.Waiting, &corev1.ContainerStateWaiting{})
	switch waits.Reason {
	case "InvalidImageName":
		return Verdict{Grade: Failed, Why: fmt.Sprintf("container %s cannot start: %s %.500s", c.Name, waits.Reason, waits.Message)}
	case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull":
		return Verdict{Grade: Blocked, Why: strings.TrimSuffix("the image "+c.Image+" cannot be pulled: "+waits.Message, ": ")}
	}
	v := p.ofEnd(pod, c)
	switch {
	case strings.Contains(waits.Reason, "Err"):
		return worse(v, Verdict{Grade: Blocked, Why: fmt.Sprintf("container %s cannot start: %s", c.Name, waits.Message)})
	case waits.Message != "":
		return worse(v, Verdict{Grade: Waiting, Why: fmt.Sprintf("container %s: %s", c.Name, waits.Message)})
	}
	return v
}

// ofEnd judges how a container has last ended.
func (p Patience) ofEnd(pod *corev1.Pod, c corev1.ContainerStatus) Verdict {
	end, running := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated), c.State.Running
	if end == nil && c.State.Waiting != nil && c.State.Waiting.Reason == "CrashLoopBackOff" { // the end is not on record
		end = &corev1.ContainerStateTerminated{ExitCode: -1}
	}
	stays := podoptions.StateOf(pod, c.Name).Stays
	isInit := slices.ContainsFunc(pod.Spec.InitContainers, func(init corev1.Container) bool { return init.Name == c.Name })
	if end == nil || c.State.Terminated != nil && end.ExitCode == 0 && (stays || isInit) ||
		running != nil && (p.Now.IsZero() || p.Now.Sub(running.StartedAt.Time) > Settling) {
		return Verdict{}
	}
	v := Verdict{Grade: Waiting, Why: fmt.Sprintf("container %s exits with code %d", c.Name, end.ExitCode), Crashed: true}
	switch {
	case running != nil || end.FinishedAt.Time.Before(p.Since):
	case stays:
		v.Grade = Failed
	case c.RestartCount >= crashLoop:
		v.Grade, v.Why = Failed, fmt.Sprintf("%s, and has crashed %d times", v.Why, c.RestartCount)
	}
	return v
}

// Ready tells whether a pod has that condition.
func Ready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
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
