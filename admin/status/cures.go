package status

import (
	"cmp"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// objectOf takes a kind as problems name it.
func objectOf(kind string, obj metav1.Object) adminwire.Object {
	kind = cmp.Or(map[string]string{"pod": "Pod", "claim": "PersistentVolumeClaim"}[kind], kind)
	return adminwire.Object{Kind: kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
}

// updateCure is the cure of a workload that is not as declared, if its update is the cause: a version that was taken
// back can be tried again, and one whose own pods do not get on can be undone. A Source would apply it again.
func (c comparison) updateCure(w workload) adminwire.Cure {
	if d, is := w.Object.(*appsv1.Deployment); is && w.Failure != "" && rollout.TakenBack(d.Status) != "" {
		return adminwire.Cure{Action: adminwire.CureRetry, Label: "Try the update again"}
	}
	troubled := func(pod *corev1.Pod) bool {
		return !podutil.IsPodReady(pod) && (pod.Spec.NodeName == "" || c.Alive(pod.Spec.NodeName)) && c.volumeAway(pod) == nil &&
			!interrupted(pod)
	}
	if w.GetLabels()[workloads.SourceLabel] == "" &&
		(w.Refused != "" || slices.ContainsFunc(c.podsOf[w.owner()], troubled)) && c.justUpdated(w.Object) {
		return adminwire.Cure{Action: adminwire.CureUndo, Label: "Undo the update"}
	}
	return adminwire.Cure{}
}

// interrupted tells whether a container of a pod has stopped with its machine, and has not run again.
func interrupted(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		end := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
		return s.State.Running == nil && end != nil && end.Reason == health.EndedWithSandbox
	})
}

// suspectTime is for how long an update that is complete is blamed: without a readiness probe, a pod that crashes
// completes it between two crashes.
const suspectTime = 24 * time.Hour

// justUpdated tells whether a workload has an earlier version, and its update is not complete, or only lately.
func (c comparison) justUpdated(workload metav1.Object) bool {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		revision := w.Annotations["deployment.kubernetes.io/revision"]
		done := slices.ContainsFunc(w.Status.Conditions, func(cond appsv1.DeploymentCondition) bool {
			return cond.Type == appsv1.DeploymentProgressing && cond.Reason == "NewReplicaSetAvailable" &&
				c.Now.Sub(cond.LastUpdateTime.Time) > suspectTime
		})
		return revision != "" && revision != "1" && !done && !w.Spec.Paused
	case *appsv1.StatefulSet:
		return w.Status.CurrentRevision != "" && w.Status.CurrentRevision != w.Status.UpdateRevision || c.justRevised(w)
	case *appsv1.DaemonSet:
		return w.Status.UpdatedNumberScheduled < w.Status.CurrentNumberScheduled || c.justRevised(w)
	}
	return false
}

// justRevised tells whether the newest of several revisions was made lately. The status of a StatefulSet or DaemonSet
// says nothing of an update that is complete.
func (c comparison) justRevised(workload metav1.Object) bool {
	all := c.revisions(workload)
	if len(all) < 2 {
		return false
	}
	newest := slices.MaxFunc(all, func(a, b appsv1.ControllerRevision) int { return cmp.Compare(a.Revision, b.Revision) })
	return c.Now.Sub(newest.CreationTimestamp.Time) <= suspectTime
}

// failedJobCure ends the problem of a Job that has failed: a later run that succeeds does, or its deletion.
func failedJobCure(job *batchv1.Job) adminwire.Cure {
	if ref := metav1.GetControllerOfNoCopy(job); ref != nil && ref.Kind == "CronJob" {
		return runNow()
	}
	return adminwire.Cure{Action: adminwire.CureDelete, Label: "Delete the Job"}
}

// startCure is the cure of a Compose service that has ended. The container keeps its files.
func startCure() adminwire.Cure {
	return adminwire.Cure{Action: adminwire.CureStart, Label: "Start again"}
}

func runNow() adminwire.Cure { return adminwire.Cure{Action: adminwire.CureRun, Label: "Run now"} }

// sourceCure is one of the actions that ask something of a Source.
func sourceCure(action adminwire.Action) adminwire.Cure {
	labels := map[adminwire.Action]string{
		adminwire.CureSync: "Sync now", adminwire.CureSyncRetry: "Try this revision again", adminwire.CureResume: "End the hold",
	}
	return adminwire.Cure{Action: action, Label: labels[action]}
}
