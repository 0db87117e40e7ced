package rollout

import (
	"math"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// View is a Deployment as Kubernetes' controller shall see it, which scales the ReplicaSets by it. While steps are taken
// it may make the pods that the step needs, beside all of the stable version. After a version was taken back it sees
// the template of the stable one. The Deployment itself is never changed; it is returned where there is nothing to hide.
func View(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way) *appsv1.Deployment {
	if d.Annotations[MarkAnnotation] != "" { // kubectl rollout undo copies it from a ReplicaSet
		d = d.DeepCopy()
		delete(d.Annotations, MarkAnnotation)
	}
	v := sort(d, sets)
	m := attempt(v.next)
	total := replicas(d)
	switch {
	case !w.planned() || v.stable == nil || total == 0 || d.DeletionTimestamp != nil:
		return d
	case m != nil && m.Undone != "":
		d = d.DeepCopy()
		d.Spec.Template = templateOf(v.stable.DeepCopy())
		if d.Spec.RevisionHistoryLimit != nil { // else it forgets that the version was tried
			d.Spec.RevisionHistoryLimit = new(max(1, *d.Spec.RevisionHistoryLimit))
		}
		return d
	case len(w.Steps) == 0 || m != nil && m.Passed || m == nil && d.Spec.Paused:
		return d
	}
	// Until the leader has seen the new version it gets no pods: it is scaled by what the leader notes on all versions.
	more, hold := int32(0), 3*total
	if m != nil {
		more = w.Steps[min(m.Step, len(w.Steps)-1)].pods(total)
		hold = more
	}
	d = d.DeepCopy()
	d.Spec.Paused = false
	d.Spec.ProgressDeadlineSeconds = new(int32(math.MaxInt32)) // a step lasts as long as it lasts; Plan looks at the time
	surge, unavailable := intstr.FromInt32(more), intstr.FromInt32(-hold)
	d.Spec.Strategy = appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: &surge, MaxUnavailable: &unavailable},
	}
	return d
}
