package updatehold

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller"
	"k8s.io/kubernetes/pkg/controller/deployment/util"

	"github.com/rundigitalplatform/rookery/api/health"
)

const hashLabel = appsv1.DefaultDeploymentUniqueLabelKey

// Deployments returns a Holder, and the lister for Kubernetes' controller. It reads from the lister that it is given.
// scaler is that controller's client.
func Deployments(cfg Config, from appslisters.DeploymentLister, scaler kubernetes.Interface) (
	*Holder, appslisters.DeploymentLister) {
	sets := cfg.Informers.Apps().V1().ReplicaSets()
	k := deployments{from, sets.Lister(), cfg.Informers.Core().V1().Pods().Lister(), scaler}
	h := newHolder(cfg, k, sets.Informer().HasSynced)
	return h, deploymentLister{from, k, h}
}

type deployments struct {
	lister appslisters.DeploymentLister
	sets   appslisters.ReplicaSetLister
	pods   corelisters.PodLister
	scaler kubernetes.Interface
}

func (k deployments) get(key cache.ObjectName) (health.Workload, error) {
	d, err := k.lister.Deployments(key.Namespace).Get(key.Name)
	if err != nil {
		return health.Workload{}, err
	}
	return health.WorkloadOf(d), nil
}

func (k deployments) setsOf(d *appsv1.Deployment) []*appsv1.ReplicaSet {
	all, _ := k.sets.ReplicaSets(d.Namespace).List(labels.Everything()) // a cache has no errors
	return slices.DeleteFunc(all, func(set *appsv1.ReplicaSet) bool { return !metav1.IsControlledBy(set, d) })
}

// stopsAll reports whether a Deployment's strategy may stop the last ready pod before a successor is ready.
func stopsAll(d *appsv1.Deployment) bool {
	return !util.IsRollingUpdate(d) || util.MaxUnavailable(*d) >= *d.Spec.Replicas
}

func (k deployments) update(w health.Workload, previous string) *update {
	d := w.Object.(*appsv1.Deployment)
	if previous == "" && (d.Spec.Paused || w.Wanted == 0) || w.Wanted > 0 && !stopsAll(d) {
		return nil
	}
	sets := k.setsOf(d)
	next, revision := util.FindNewReplicaSet(d, sets), ""
	if next == nil {
		revision = controller.ComputeHash(&d.Spec.Template, d.Status.CollisionCount)
	} else if revision = next.Labels[hashLabel]; *next.Spec.Replicas > 0 || revision == previous {
		return nil
	}
	u := &update{}
	for _, set := range sets { // the oldest first
		var pods []*corev1.Pod
		if *set.Spec.Replicas > 0 {
			pods = activeOf(k.pods, set)
		}
		if u.leaving = append(u.leaving, pods...); set.Labels[hashLabel] == previous || previous == "" && serving(pods) {
			u.previous = set.Labels[hashLabel]
		}
	}
	if u.previous == "" {
		return nil
	}
	owner := &metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name + "-" + revision, UID: d.UID}
	pod := newPod(&d.Spec.Template, owner, "ReplicaSet", hashLabel, revision)
	u.successors = slices.Repeat([]*corev1.Pod{pod}, max(min(ready(u.leaving), int(w.Wanted)), 1))
	return u
}

// resume scales the previous version up when a held Deployment is started again. Kubernetes would choose the newest.
func (k deployments) resume(ctx context.Context, w health.Workload, previous string) error {
	sets := k.setsOf(w.Object.(*appsv1.Deployment))
	i := slices.IndexFunc(sets, func(set *appsv1.ReplicaSet) bool { return set.Labels[hashLabel] == previous })
	if i < 0 || w.Wanted == 0 || util.GetReplicaCountForReplicaSets(sets) > 0 {
		return nil
	}
	set := sets[i].DeepCopy()
	set.Spec.Replicas = new(w.Wanted)
	util.SetReplicasAnnotations(set, w.Wanted, w.Wanted)
	if _, err := k.scaler.AppsV1().ReplicaSets(set.Namespace).Update(ctx, set, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("start replica set %s: %w", set.Name, err)
	}
	return nil
}

// held returns a Deployment with a strategy by which Kubernetes creates the new ReplicaSet, so that it is the newest
// revision for `rollout undo`, but moves no pod to it.
func (k deployments) held(d *appsv1.Deployment) *appsv1.Deployment {
	d = d.DeepCopy()
	surge, unavailable := intstr.FromInt32(0), intstr.FromInt32(-*d.Spec.Replicas-1)
	if util.GetReplicaCountForReplicaSets(k.setsOf(d)) == 0 { // the cache has not seen resume yet
		surge = intstr.FromInt32(-*d.Spec.Replicas)
	}
	d.Spec.Strategy = appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: &surge, MaxUnavailable: &unavailable},
	}
	d.Spec.RevisionHistoryLimit = nil // the previous version stays while it has no pods, too
	// Kubernetes watches the progress deadline only while it has nothing to write. So it sees the condition that it
	// concludes from this strategy, which rollout.Report corrects.
	if *d.Spec.Replicas > 0 {
		util.SetDeploymentCondition(&d.Status, *util.NewDeploymentCondition(appsv1.DeploymentAvailable, corev1.ConditionFalse,
			util.MinimumReplicasUnavailable, "Deployment does not have minimum availability."))
	}
	return d
}

type deploymentLister struct {
	appslisters.DeploymentLister
	kind   deployments
	holder *Holder
}

func (l deploymentLister) Deployments(namespace string) appslisters.DeploymentNamespaceLister {
	return deploymentsIn{l.DeploymentLister.Deployments(namespace), l, namespace}
}

type deploymentsIn struct {
	appslisters.DeploymentNamespaceLister
	all       deploymentLister
	namespace string
}

func (l deploymentsIn) Get(name string) (*appsv1.Deployment, error) {
	w, previous, err := l.all.holder.view(cache.NewObjectName(l.namespace, name))
	if err != nil {
		return nil, err
	}
	d := w.Object.(*appsv1.Deployment)
	if previous != "" {
		d = l.all.kind.held(d)
	}
	return d, nil
}
