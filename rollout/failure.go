package rollout

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	util "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// crashes are how often a container of a new version may end in a crash loop.
const crashes = 3

// failure says why the new version has to go; "": it need not.
//
// A pod that waits for a Secret, a ConfigMap, an image, a claim or a ServiceAccount has until the progress deadline. These
// come from other controllers and pipelines, in any order, and a pod that waits gets no connections.
func (u *update) failure() string {
	if !u.Way.Undo {
		return ""
	}
	pods := living(u.Pods(u.next))
	if why := anyBroken(pods); why != "" {
		return why
	}
	if u.mark.Weight > 0 {
		if why := u.Answers(u.next).worse(); why != "" {
			return why
		}
		u.again(u.Now.Add(look))
	}
	if done(pods) || !u.overdue(pods) {
		return ""
	}
	return withObstacle(notReady(u.Deployment), obstacle(u.next, pods))
}

// Failure says why the version of a Deployment that has these pods has to go, by the rules of a rolling update; "": it
// need not.
func Failure(d *appsv1.Deployment, pods []*corev1.Pod) string {
	pods = living(pods)
	if why := anyBroken(pods); why != "" || len(pods) == 0 || done(pods) || !timedOut(d) {
		return why
	}
	return withObstacle(notReady(d), obstacle(&appsv1.ReplicaSet{}, pods))
}

// living leaves out the pods that end. They may be of an attempt before this one.
func living(pods []*corev1.Pod) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil })
}

// done tells whether all pods have done their work. Such pods are never ready.
func done(pods []*corev1.Pod) bool {
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return !podoptions.Done(pod) })
}

func anyBroken(pods []*corev1.Pod) string {
	for _, pod := range pods {
		if why := broken(pod); why != "" {
			return why
		}
	}
	return ""
}

func notReady(d *appsv1.Deployment) string {
	return fmt.Sprintf("its pods were not ready within %v", deadline(d))
}

func withObstacle(why, obstacle string) string {
	if obstacle == "" {
		return why
	}
	return fmt.Sprintf("%s: %.500s", why, obstacle)
}

// timedOut tells whether Kubernetes says that the progress deadline of the current template has passed.
func timedOut(d *appsv1.Deployment) bool {
	c := util.GetDeploymentCondition(d.Status, appsv1.DeploymentProgressing)
	return c != nil && c.Reason == util.TimedOutReason && TakenBack(d.Status) == "" && d.Status.ObservedGeneration >= d.Generation
}

// overdue tells whether the progress deadline has passed.
func (u *update) overdue(pods []*corev1.Pod) bool {
	switch {
	case u.mark.Passed || len(u.Way.Steps) == 0: // Kubernetes looks at the time itself
		return timedOut(u.Deployment) && available(u.next) < scale(u.next)
	case u.mark.Since == nil:
		return u.expired(u.mark.Began)
	}
	// A step does not end while a pod is missing.
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return waiting(pod) != "" && u.expired(unreadySince(pod)) })
}

// expired tells whether the progress deadline has passed since then, and else has Plan be asked when it will have.
func (u *update) expired(since time.Time) bool {
	limit := deadline(u.Deployment)
	if limit == 0 {
		return false
	}
	if at := since.Add(limit); u.Now.Before(at) {
		u.again(at)
		return false
	}
	return true
}

func unreadySince(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.LastTransitionTime.After(pod.CreationTimestamp.Time) {
			return c.LastTransitionTime.Time
		}
	}
	return pod.CreationTimestamp.Time
}

func containers(pod *corev1.Pod) []corev1.ContainerStatus {
	return slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
}

// broken says what is wrong with a pod that no waiting will mend; "": nothing.
func broken(pod *corev1.Pod) string {
	for _, c := range containers(pod) {
		if state := podoptions.StateOf(pod, c.Name); state.Stays && state.ExitCode != 0 {
			return fmt.Sprintf("container %s has exited with %d", c.Name, state.ExitCode)
		}
		switch waits := c.State.Waiting; {
		case waits == nil:
		case waits.Reason == "InvalidImageName":
			return fmt.Sprintf("container %s cannot start: %s %.500s", c.Name, waits.Reason, waits.Message)
		case waits.Reason == "CrashLoopBackOff" && c.RestartCount >= crashes:
			return fmt.Sprintf("container %s has crashed %d times", c.Name, c.RestartCount)
		}
	}
	return ""
}

// waiting says for what a container of the pod waits that may still come; "": for nothing.
func waiting(pod *corev1.Pod) string {
	for _, c := range containers(pod) {
		if c.State.Waiting == nil {
			continue
		}
		switch c.State.Waiting.Reason {
		case "CreateContainerConfigError", "CreateContainerError":
			return fmt.Sprintf("container %s cannot start: %s", c.Name, c.State.Waiting.Message)
		case "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull":
			return fmt.Sprintf("the image %s cannot be had", c.Image)
		}
	}
	return ""
}

// obstacle says what keeps a version's pods from being created, placed or started; "": that is not known.
func obstacle(set *appsv1.ReplicaSet, pods []*corev1.Pod) string {
	for _, c := range set.Status.Conditions {
		if c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue {
			return c.Message
		}
	}
	for _, pod := range pods {
		if why := waiting(pod); why != "" {
			return why
		}
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
				return c.Message
			}
		}
	}
	return ""
}
