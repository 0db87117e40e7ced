package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	util "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// failure says why the new version has to go; "": it need not.
//
// A pod that waits for a Secret, a ConfigMap, an image, a claim or a ServiceAccount has until the progress deadline. These
// come from other controllers and pipelines, in any order, and a pod that waits gets no connections.
func (u *update) failure() string {
	if !u.Way.Undo {
		return ""
	}
	if held := health.HoldOf(u.Deployment); held.Reason != "" && timedOut(u.Deployment) {
		return withObstacle(notReady(u.Deployment), held.Why)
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
	return withObstacle(notReady(u.Deployment), cmp.Or(health.WorkloadOf(u.next).Refused, worstFrom(health.Waiting, pods...)))
}

// Failure says why the version of a Deployment that has these pods has to go, by the rules of a rolling update; "": it
// need not.
func Failure(d *appsv1.Deployment, pods []*corev1.Pod) string {
	pods = living(pods)
	if why := anyBroken(pods); why != "" || len(pods) == 0 || done(pods) || !timedOut(d) {
		return why
	}
	return withObstacle(notReady(d), worstFrom(health.Waiting, pods...))
}

// living leaves out the pods that end. They may be of an attempt before this one.
func living(pods []*corev1.Pod) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil })
}

// done tells whether all pods have done their work. Such pods are never ready.
func done(pods []*corev1.Pod) bool {
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return !podoptions.Done(pod) })
}

// anyBroken says what is wrong with a pod that no waiting will mend; "": nothing.
func anyBroken(pods []*corev1.Pod) string { return worstFrom(health.Failed, pods...) }

// worstFrom is the reason of the worst verdict on pods, if that has at least a grade.
func worstFrom(grade health.Grade, pods ...*corev1.Pod) string {
	if v, _ := (health.Patience{}).OfPods(pods); v.Grade >= grade {
		return v.Why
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
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		return worstFrom(health.Blocked, pod) != "" && u.expired(health.UnreadySince(pod))
	})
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
