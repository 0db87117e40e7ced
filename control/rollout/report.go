package rollout

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	util "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/api/health"
)

// stalled is the condition from which kstatus, the library of Helm and Flux, takes why an object has failed.
const stalled appsv1.DeploymentConditionType = "Stalled"

// Reasons of a Deployment's conditions that Kubernetes does not have.
const (
	reasonStep    = "StepUnderWay"  // of Progressing
	reasonUndone  = "UpdateUndone"  // of Stalled
	reasonAborted = "UpdateAborted" // the same, on request
)

// Report is what Kubernetes' controller says of a Deployment that it has seen by [View], as it is for the user. d has the
// status that is stored.
func Report(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way, status appsv1.DeploymentStatus) appsv1.DeploymentStatus {
	r := report{d: d, status: *status.DeepCopy()}
	r.remove(stalled)
	r.restartDeadline()
	if health.HoldOf(d).Reason != "" {
		r.available()
	}
	if !w.planned() {
		return r.status
	}
	v := sort(d, sets)
	switch m := MarkOf(v.next); {
	case m == nil:
	case m.Undone != "":
		r.undone(v.next, m)
	case m.switched() && !m.Passed:
		r.complete(v.next, Describe(m, w))
	case m.switched() && available(v.next) >= replicas(d):
		r.complete(v.next, fmt.Sprintf("ReplicaSet %q has successfully progressed.", v.next.Name))
	case m.Stable != "" && v.stable != nil && !m.Passed && len(w.Steps) > 0:
		reason := reasonStep
		if m.Served || m.Step >= len(w.Steps) { // then Kubernetes' deadline counts
			reason = reasonUpdated
		}
		r.progress(corev1.ConditionTrue, reason, Describe(m, w))
	}
	r.available()
	return r.status
}

// available corrects what Kubernetes has concluded from the negative maxUnavailable of a step, or of a held update.
func (r *report) available() {
	if _, unavailable := limits(r.d); r.status.AvailableReplicas >= replicas(r.d)-unavailable {
		r.set(appsv1.DeploymentAvailable, corev1.ConditionTrue, reasonAvailable, "Deployment has minimum availability.")
	}
}

// TakenBack is what a Deployment's status says of a version that was taken back; "": none was.
func TakenBack(status appsv1.DeploymentStatus) string {
	c := util.GetDeploymentCondition(status, stalled)
	if c == nil || c.Reason != reasonUndone && c.Reason != reasonAborted {
		return ""
	}
	return c.Message
}

// report is a status that is being corrected.
type report struct {
	d      *appsv1.Deployment
	status appsv1.DeploymentStatus
}

// restartDeadline takes back a timeout that Kubernetes has concluded from a condition of ours: from the time that a step has
// lasted, or from the failure of a version that the user has since given up or tries again.
func (r *report) restartDeadline() {
	before := util.GetDeploymentCondition(r.d.Status, appsv1.DeploymentProgressing)
	now := util.GetDeploymentCondition(r.status, appsv1.DeploymentProgressing)
	if before != nil && now != nil && now.Reason == util.TimedOutReason &&
		(TakenBack(r.d.Status) != "" || before.Reason == reasonStep) {
		r.progress(corev1.ConditionTrue, reasonUpdated, fmt.Sprintf("Deployment %q is progressing.", r.d.Name))
	}
}

// undone has the reason of a timeout, because that is the only one at which kubectl and others stop waiting.
func (r *report) undone(next *appsv1.ReplicaSet, m *Mark) {
	message := fmt.Sprintf("Version %s was taken back: %s", hashOf(next), m.Undone)
	r.status.UpdatedReplicas = min(next.Status.Replicas, r.status.Replicas)
	r.progress(corev1.ConditionFalse, util.TimedOutReason, message)
	reason := reasonUndone
	if m.Aborted {
		reason = reasonAborted
	}
	r.set(stalled, corev1.ConditionTrue, reason, message)
}

// complete is the status of a version that has all connections. The pods that are kept for the way back do not count: who
// waits for the update would wait until they are gone.
func (r *report) complete(next *appsv1.ReplicaSet, message string) {
	s := next.Status
	r.status.Replicas, r.status.UpdatedReplicas = s.Replicas, s.Replicas
	r.status.ReadyReplicas, r.status.AvailableReplicas = s.ReadyReplicas, s.AvailableReplicas
	r.status.UnavailableReplicas = max(0, scale(next)-s.AvailableReplicas)
	r.progress(corev1.ConditionTrue, reasonComplete, message)
}

func (r *report) progress(is corev1.ConditionStatus, reason, message string) {
	r.set(appsv1.DeploymentProgressing, is, reason, message)
}

// set sets a condition, with the times that it has already if it says nothing new. The order is by type, so that the same
// conditions are the same status, which is not written again.
func (r *report) set(kind appsv1.DeploymentConditionType, is corev1.ConditionStatus, reason, message string) {
	now := metav1.Now()
	c := appsv1.DeploymentCondition{Type: kind, Status: is, Reason: reason, Message: message, LastUpdateTime: now, LastTransitionTime: now}
	if old := util.GetDeploymentCondition(r.d.Status, kind); old != nil && old.Status == is {
		c.LastTransitionTime = old.LastTransitionTime
		if old.Reason == reason && old.Message == message {
			c.LastUpdateTime = old.LastUpdateTime
		}
	}
	r.remove(kind)
	r.status.Conditions = append(r.status.Conditions, c)
	slices.SortFunc(r.status.Conditions, func(a, b appsv1.DeploymentCondition) int { return strings.Compare(string(a.Type), string(b.Type)) })
}

func (r *report) remove(kind appsv1.DeploymentConditionType) {
	r.status.Conditions = slices.DeleteFunc(r.status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == kind })
}

// Describe says in a line where an update is.
func Describe(m *Mark, w Way) string {
	switch {
	case m.Undone != "":
		return "taken back: " + m.Undone
	case m.Served:
		return "going back to a version that has served before"
	case m.Passed || m.Step >= len(w.Steps):
		return "all steps have passed, and the old version is being scaled down"
	}
	step, at := w.Steps[m.Step], fmt.Sprintf("step %d of %d", m.Step+1, len(w.Steps))
	switch {
	case m.Since == nil:
		return fmt.Sprintf("%s: %d%% of new connections, when its pods are ready", at, step.Percent)
	case m.Paused:
		return fmt.Sprintf("%s: %d%% of new connections, paused", at, step.Percent)
	}
	return fmt.Sprintf("%s: %d%% of new connections%s", at, step.Percent, lasting(step))
}
