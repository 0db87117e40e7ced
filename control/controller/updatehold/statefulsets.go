package updatehold

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/intstr"
	appsinformers "k8s.io/client-go/informers/apps/v1"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller"
	"k8s.io/kubernetes/pkg/controller/statefulset"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
)

const revisionLabel = appsv1.ControllerRevisionHashLabelKey

// StatefulSets returns a Holder, and the informer for Kubernetes' controller.
func StatefulSets(cfg Config) (*Holder, appsinformers.StatefulSetInformer) {
	sets, revisions := cfg.Informers.Apps().V1().StatefulSets(), cfg.Informers.Apps().V1().ControllerRevisions()
	k := statefulSets{sets.Lister(), revisions.Lister(), cfg.Informers.Core().V1().Pods().Lister()}
	h := newHolder(cfg, k, revisions.Informer().HasSynced)
	return h, statefulInformer{sets, h}
}

type statefulSets struct {
	lister    appslisters.StatefulSetLister
	revisions appslisters.ControllerRevisionLister
	pods      corelisters.PodLister
}

func (k statefulSets) get(key cache.ObjectName) (health.Workload, error) {
	set, err := k.lister.StatefulSets(key.Namespace).Get(key.Name)
	if err != nil {
		return health.Workload{}, err
	}
	return health.WorkloadOf(set), nil
}

// update is nil for a StatefulSet with pods of several revisions, since a hold would take the newer ones back.
func (k statefulSets) update(w health.Workload, previous string) *update {
	set, held := w.Object.(*appsv1.StatefulSet), previous != ""
	if set.Spec.UpdateStrategy.Type != appsv1.RollingUpdateStatefulSetStrategyType ||
		!held && w.Observed && set.Status.CurrentRevision == set.Status.UpdateRevision {
		return nil
	}
	if !held {
		previous = set.Status.CurrentRevision
	}
	rolling := ptr.Deref(set.Spec.UpdateStrategy.RollingUpdate, appsv1.RollingUpdateStatefulSetStrategy{})
	pods := activeOf(k.pods, set)
	other := func(pod *corev1.Pod) bool { return pod.Labels[revisionLabel] != previous }
	if !held && (!serving(pods) || !stopsLast(rolling, int(w.Wanted), pods)) || slices.ContainsFunc(pods, other) ||
		!k.differs(set, previous) {
		return nil
	}
	// The highest ordinal is replaced first.
	start := ptr.Deref(set.Spec.Ordinals, appsv1.StatefulSetOrdinals{}).Start
	name := func(i int32) string { return fmt.Sprintf("%s-%d", set.Name, start+i) }
	last := max(w.Wanted, 1) - 1
	u := &update{previous: previous}
	for i := last; i == last || i >= ptr.Deref(rolling.Partition, 0); i-- {
		old := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Name != name(i) })
		if u.leaving = append(u.leaving, old...); serving(old) || i == last {
			u.successors = append(u.successors, statefulPod(set, name(i)))
		}
	}
	return u
}

// stopsLast reports whether a StatefulSet's update may stop the last ready pod before a successor is ready.
func stopsLast(rolling appsv1.RollingUpdateStatefulSetStrategy, replicas int, pods []*corev1.Pod) bool {
	limit := intstr.ValueOrDefault(rolling.MaxUnavailable, intstr.FromInt32(1))
	atOnce, _ := intstr.GetScaledValueFromIntOrPercent(limit, replicas, false) // the API has validated it
	atOnce = min(max(atOnce, 1), replicas-int(ptr.Deref(rolling.Partition, 0)))
	// A pod that is missing may be the first one that this update has stopped.
	return atOnce > 0 && (atOnce >= replicas || len(pods) >= replicas && atOnce >= ready(pods))
}

// statefulPod returns the pod of a name as the StatefulSet's template has it, with that pod's claims.
func statefulPod(set *appsv1.StatefulSet, name string) *corev1.Pod {
	template := &set.Spec.Template
	pod := newPod(template, set, "StatefulSet", revisionLabel, set.Name+"-"+controller.ComputeHash(template, nil))
	for _, claim := range set.Spec.VolumeClaimTemplates {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + name}}
		pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == claim.Name })
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: source})
	}
	return pod
}

// differs tells whether a revision exists, and has another template than the StatefulSet.
func (k statefulSets) differs(set *appsv1.StatefulSet, revision string) bool {
	stored, err := k.revisions.ControllerRevisions(set.Namespace).Get(revision)
	if err != nil {
		return false
	}
	was, err := statefulset.ApplyRevision(set, stored)
	return err == nil && !equality.Semantic.DeepEqual(was.Spec.Template, set.Spec.Template)
}

type statefulInformer struct {
	appsinformers.StatefulSetInformer
	holder *Holder
}

func (i statefulInformer) Lister() appslisters.StatefulSetLister {
	return statefulLister{i.StatefulSetInformer.Lister(), i.holder}
}

type statefulLister struct {
	appslisters.StatefulSetLister
	holder *Holder
}

func (l statefulLister) StatefulSets(namespace string) appslisters.StatefulSetNamespaceLister {
	return statefulSetsIn{l.StatefulSetLister.StatefulSets(namespace), l.holder, namespace}
}

type statefulSetsIn struct {
	appslisters.StatefulSetNamespaceLister
	holder    *Holder
	namespace string
}

// Get shows a held StatefulSet with a partition above all its pods, which Kubernetes then makes of the current revision.
func (l statefulSetsIn) Get(name string) (*appsv1.StatefulSet, error) {
	w, previous, err := l.holder.view(cache.NewObjectName(l.namespace, name))
	if err != nil {
		return nil, err
	}
	set := w.Object.(*appsv1.StatefulSet)
	if previous != "" {
		set = set.DeepCopy()
		set.Spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateStatefulSetStrategy{Partition: new(w.Wanted)}
		set.Status.CurrentRevision = previous // an update of no pods counts as complete
	}
	return set, nil
}
