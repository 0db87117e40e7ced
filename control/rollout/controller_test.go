package rollout

import (
	"maps"
	"slices"
	"strconv"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

// kubernetes is one turn of its Deployment controller, by the same rules and with its own functions where they are exported.
func (w *world) kubernetes() {
	d := View(w.d, w.sets, w.way()).DeepCopy()
	next := util.FindNewReplicaSet(d, w.sets)
	if next == nil && d.Spec.Paused {
		return
	}
	exists := next != nil
	if !exists {
		next = replicaSet(d.Spec.Template.Labels["v"], 0, nil, "")
		w.sets = append(w.sets, next)
	}
	_, olds := util.FindOldReplicaSets(d, w.sets)
	written := next.DeepCopy()
	util.SetNewReplicaSetAnnotations(w.Context(), d, written, strconv.FormatInt(util.MaxRevision(klog.Background(), olds)+1, 10), exists, 2000)
	KeepRevision(w.d, w.sets, w.way(), written)
	*next = *written
	status := w.status(d, next) // of the ReplicaSets as they were read
	w.roll(d, next, olds)
	w.d.Annotations = d.Annotations
	w.d.Status = Report(w.d, w.sets, w.way(), status)
}

func (w *world) status(d *appsv1.Deployment, next *appsv1.ReplicaSet) appsv1.DeploymentStatus {
	s := appsv1.DeploymentStatus{
		ObservedGeneration: d.Generation, Conditions: slices.Clone(d.Status.Conditions), UpdatedReplicas: next.Status.Replicas,
		Replicas: util.GetActualReplicaCountForReplicaSets(w.sets), ReadyReplicas: w.there(), AvailableReplicas: w.there(),
	}
	say := func(kind appsv1.DeploymentConditionType, is corev1.ConditionStatus, reason string) {
		util.RemoveDeploymentCondition(&s, kind)
		util.SetDeploymentCondition(&s, *util.NewDeploymentCondition(kind, is, reason, ""))
	}
	if s.AvailableReplicas >= *d.Spec.Replicas-util.MaxUnavailable(*d) {
		say(appsv1.DeploymentAvailable, corev1.ConditionTrue, util.MinimumReplicasAvailable)
	} else {
		say(appsv1.DeploymentAvailable, corev1.ConditionFalse, util.MinimumReplicasUnavailable)
	}
	switch c := util.GetDeploymentCondition(s, appsv1.DeploymentProgressing); {
	case !util.HasProgressDeadline(d):
		util.RemoveDeploymentCondition(&s, appsv1.DeploymentProgressing)
	case d.Spec.Paused:
		if c == nil || c.Reason != util.TimedOutReason {
			say(appsv1.DeploymentProgressing, corev1.ConditionUnknown, util.PausedDeployReason)
		}
	case s.Replicas == s.UpdatedReplicas && c != nil && c.Reason == util.NewRSAvailableReason:
	case util.DeploymentComplete(d, &s):
		say(appsv1.DeploymentProgressing, corev1.ConditionTrue, util.NewRSAvailableReason)
	case c == nil || c.Reason == util.PausedDeployReason || util.DeploymentProgressing(d, &s):
		say(appsv1.DeploymentProgressing, corev1.ConditionTrue, util.ReplicaSetUpdatedReason)
	case util.DeploymentTimedOut(w.Context(), d, &s):
		say(appsv1.DeploymentProgressing, corev1.ConditionFalse, util.TimedOutReason)
	}
	return s
}

// roll scales the ReplicaSets.
func (w *world) roll(d *appsv1.Deployment, next *appsv1.ReplicaSet, olds []*appsv1.ReplicaSet) {
	total := *d.Spec.Replicas
	pods := util.GetReplicaCountForReplicaSets(w.sets)
	most := total + util.MaxSurge(*d)
	if d.Spec.Paused || w.scaled() {
		w.proportionally(d, most, pods)
		return
	}
	if scale(next) != total {
		n, err := util.NewRSNewReplicas(d, w.sets, next)
		if err != nil {
			w.Fatal(err)
		}
		if n = min(n, total); n != scale(next) {
			w.set(next, n, d)
			return
		}
	}
	can := pods - (total - util.MaxUnavailable(*d)) - (scale(next) - available(next))
	for _, old := range olds { // those that are not ready first
		if n := min(can, scale(old)-available(old)); n > 0 {
			w.set(old, scale(old)-n, d)
			can -= n
		}
	}
	spare := available(next) - (total - util.MaxUnavailable(*d))
	for _, old := range olds {
		spare += available(old)
	}
	for _, old := range olds {
		if n := min(spare, scale(old)); n > 0 {
			w.set(old, scale(old)-n, d)
			spare -= n
		}
	}
}

// scaled tells whether the user has changed the replicas, and a ReplicaSet has not followed.
func (w *world) scaled() bool {
	return slices.ContainsFunc(w.sets, func(s *appsv1.ReplicaSet) bool {
		return scale(s) > 0 && s.Annotations[util.DesiredReplicasAnnotation] != strconv.Itoa(int(*w.d.Spec.Replicas))
	})
}

// proportionally follows the user's scaling.
func (w *world) proportionally(d *appsv1.Deployment, most, pods int32) {
	var active []*appsv1.ReplicaSet
	for _, s := range w.sets {
		if scale(s) > 0 {
			active = append(active, s)
		}
	}
	if len(active) == 1 || *d.Spec.Replicas == 0 {
		for _, s := range active {
			w.set(s, *d.Spec.Replicas, d)
		}
		return
	}
	add, added := most-pods, int32(0)
	for _, s := range active {
		part := int32(0)
		if add != 0 {
			part = util.GetReplicaSetProportion(klog.Background(), s, *d, add, added)
		}
		added += part
		w.set(s, max(0, scale(s)+part), d)
	}
}

func (w *world) set(s *appsv1.ReplicaSet, n int32, d *appsv1.Deployment) {
	s.Spec.Replicas = &n
	follow(s)
	util.SetReplicasAnnotations(s, *d.Spec.Replicas, *d.Spec.Replicas+util.MaxSurge(*d))
}

// follow is the controller of ReplicaSets.
func follow(s *appsv1.ReplicaSet) {
	s.Status.Replicas, s.Status.ReadyReplicas, s.Status.AvailableReplicas = scale(s), available(s), available(s)
}

// kubectlUndo is `kubectl rollout undo` of a kubectl that knows nothing of Rookery; to nil: the revision before.
func (w *world) kubectlUndo(to *appsv1.ReplicaSet) {
	if sets := slices.Clone(w.sets); to == nil && len(sets) > 1 {
		slices.SortFunc(sets, func(a, b *appsv1.ReplicaSet) int { return int(revision(b) - revision(a)) })
		to = sets[1]
	}
	if to == nil || w.d.Spec.Paused || hashOf(to) == w.version() {
		return
	}
	w.d.Annotations = maps.Clone(w.d.Annotations)
	util.SetDeploymentAnnotationsTo(w.d, to)
	w.apply(hashOf(to))
}

// replicaSet has all its pods ready.
func replicaSet(v string, pods int32, m *Mark, role string) *appsv1.ReplicaSet {
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: "web-" + v, UID: types.UID(v), CreationTimestamp: metav1.Now()}}
	set.Labels = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: v}
	set.Spec.Template.Labels = map[string]string{"app": "web", "v": v, appsv1.DefaultDeploymentUniqueLabelKey: v}
	set.Spec.Replicas, set.Status.AvailableReplicas = &pods, pods
	follow(set)
	Write(set, m, role)
	return set
}

const surge, unavailable = 1, 1 // of the user

func deployment(v string, pods int32, way string) *appsv1.Deployment {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "d"}}
	d.APIVersion, d.Kind = "apps/v1", "Deployment"
	d.Annotations = map[string]string{UpdateAnnotation: way, UndoAnnotation: UndoAuto}
	d.Spec.Replicas, d.Spec.ProgressDeadlineSeconds = &pods, new(int32(900))
	d.Spec.Template.Labels = map[string]string{"app": "web", "v": v}
	d.Spec.Strategy.Type = appsv1.RollingUpdateDeploymentStrategyType
	d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(surge)), MaxUnavailable: new(intstr.FromInt32(unavailable))}
	return d
}

func TestKubernetesRules(t *testing.T) {
	if reasonUpdated != util.ReplicaSetUpdatedReason || reasonComplete != util.NewRSAvailableReason || reasonAvailable != util.MinimumReplicasAvailable {
		t.Error("the reasons of conditions differ")
	}
	for _, limit := range []intstr.IntOrString{intstr.FromInt32(0), intstr.FromInt32(5), intstr.FromString("25%")} {
		for pods := range int32(9) {
			d := deployment("a", pods, "")
			d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: &limit, MaxUnavailable: &limit}
			if more, less := limits(d); more != util.MaxSurge(*d) || less != util.MaxUnavailable(*d) {
				t.Errorf("%s of %d pods: %d more, %d less", limit.String(), pods, more, less)
			}
		}
	}
	sets := []*appsv1.ReplicaSet{replicaSet("a", 1, nil, ""), replicaSet("b", 1, nil, ""), replicaSet("b", 1, nil, "")}
	sets[2].CreationTimestamp = metav1.Unix(1, 0)
	for _, v := range []string{"a", "b", "c"} {
		if d := deployment(v, 1, ""); newSet(d, sets) != util.FindNewReplicaSet(d, slices.Clone(sets)) {
			t.Errorf("template %s has another new ReplicaSet", v)
		}
	}
}
