package controller

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsinformers "k8s.io/client-go/informers/apps/v1"
	"k8s.io/client-go/kubernetes"
	typedappsv1 "k8s.io/client-go/kubernetes/typed/apps/v1"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/kubernetes/pkg/controller/deployment"
	"k8s.io/kubernetes/pkg/controller/deployment/util"

	"github.com/rundigitalplatform/rookery/control/controller/updatehold"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

func runDeployment(ctx context.Context, e *env) error {
	u := newUpdates(e)
	cfg, err := e.holdConfig("replicaset-controller")
	if err != nil {
		return err
	}
	holder, lister := updatehold.Deployments(cfg, viewLister{u.deployments, u}, e.client)
	c, err := deployment.NewDeploymentController(ctx, viewed{e.Apps().V1().Deployments(), lister}, e.Apps().V1().ReplicaSets(),
		withoutLost(e), reporting{armingDeployments(e), u})
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runHolding(ctx, holder, c.Run)
}

// updates knows how the Deployments of this cluster are updated.
type updates struct {
	deployments appslisters.DeploymentLister
	sets        appslisters.ReplicaSetLister
	claims      corelisters.PersistentVolumeClaimLister
}

func newUpdates(e *env) updates {
	return updates{e.Apps().V1().Deployments().Lister(), e.Apps().V1().ReplicaSets().Lister(), e.Core().V1().PersistentVolumeClaims().Lister()}
}

// way is how a Deployment is updated. The error is why not as its annotations say; then it follows its spec.strategy.
func (u updates) way(d *appsv1.Deployment) (rollout.Way, error) {
	w, err := rollout.ParseWay(d.Annotations)
	if err != nil || len(w.Steps) == 0 {
		return w, err
	}
	if err := rollout.Possible(d, func(claim string) bool { return u.oneWriter(d.Namespace, claim) }); err != nil {
		return rollout.Way{Undo: w.Undo}, err
	}
	return w, nil
}

// oneWriter tells whether a claim's volume can be on one machine only.
func (u updates) oneWriter(namespace, name string) bool {
	claim, err := u.claims.PersistentVolumeClaims(namespace).Get(name)
	return err == nil && !slices.ContainsFunc(claim.Spec.AccessModes, func(m corev1.PersistentVolumeAccessMode) bool {
		return m == corev1.ReadWriteMany || m == corev1.ReadOnlyMany
	})
}

// of are the ReplicaSets that a Deployment owns.
func (u updates) of(d *appsv1.Deployment) ([]*appsv1.ReplicaSet, error) {
	selector, err := metav1.LabelSelectorAsSelector(d.Spec.Selector)
	if err != nil {
		return nil, err
	}
	all, err := u.sets.ReplicaSets(d.Namespace).List(selector)
	return slices.DeleteFunc(all, func(set *appsv1.ReplicaSet) bool { return !metav1.IsControlledBy(set, d) }), err
}

// state is what the functions of package rollout need to know beside the Deployment.
func (u updates) state(d *appsv1.Deployment) ([]*appsv1.ReplicaSet, rollout.Way, error) {
	way, _ := u.way(d) // runUpdates tells the error
	sets, err := u.of(d)
	return sets, way, err
}

// view is [rollout.View].
func (u updates) view(d *appsv1.Deployment) (*appsv1.Deployment, error) {
	if !hasUpdate(d) {
		return d, nil
	}
	sets, way, err := u.state(d)
	return rollout.View(d, sets, way), err
}

// viewed has Kubernetes' controller read Deployments through a lister of ours.
type viewed struct {
	appsinformers.DeploymentInformer
	lister appslisters.DeploymentLister
}

func (v viewed) Lister() appslisters.DeploymentLister { return v.lister }

// viewLister gets each Deployment by [rollout.View]. Lists are those of the informer: the controller looks for owners there.
type viewLister struct {
	appslisters.DeploymentLister
	updates
}

func (l viewLister) Deployments(namespace string) appslisters.DeploymentNamespaceLister {
	return viewNamespaceLister{l.DeploymentLister.Deployments(namespace), l.updates}
}

type viewNamespaceLister struct {
	appslisters.DeploymentNamespaceLister
	updates
}

func (l viewNamespaceLister) Get(name string) (*appsv1.Deployment, error) {
	d, err := l.DeploymentNamespaceLister.Get(name)
	if err != nil {
		return nil, err
	}
	return l.view(d)
}

// reporting has what Kubernetes' controller writes about Deployments be true of what the user wrote.
type reporting struct {
	kubernetes.Interface
	updates
}

func (r reporting) AppsV1() typedappsv1.AppsV1Interface {
	return reportingApps{r.Interface.AppsV1(), r.updates}
}

type reportingApps struct {
	typedappsv1.AppsV1Interface
	updates
}

func (r reportingApps) Deployments(namespace string) typedappsv1.DeploymentInterface {
	return reportingDeployments{r.AppsV1Interface.Deployments(namespace), r.updates}
}

type reportingDeployments struct {
	typedappsv1.DeploymentInterface
	updates
}

func (r reportingDeployments) UpdateStatus(ctx context.Context, seen *appsv1.Deployment, o metav1.UpdateOptions) (*appsv1.Deployment, error) {
	now, err := r.deployments.Deployments(seen.Namespace).Get(seen.Name)
	if apierrors.IsNotFound(err) || err == nil && now.ResourceVersion != seen.ResourceVersion {
		return r.DeploymentInterface.UpdateStatus(ctx, seen, o) // which is a conflict, or not known here yet
	}
	if err != nil {
		return nil, err
	}
	sets, way, err := r.state(now)
	if err != nil {
		return nil, err
	}
	out := now.DeepCopy()
	out.Annotations = seen.Annotations // it has the revision
	out.Status = rollout.Report(now, sets, way, begun(now, seen))
	if equality.Semantic.DeepEqual(out.Status, now.Status) && out.Annotations[util.RevisionAnnotation] == now.Annotations[util.RevisionAnnotation] {
		return now, nil
	}
	return r.DeploymentInterface.UpdateStatus(ctx, out, o)
}

// begun is the status of seen, which is not complete if seen has a new revision. Kubernetes' controller says so only in the
// write that follows the making of a ReplicaSet, which may fail, or when it sees pods of two versions. With Recreate it
// would otherwise call a version complete that has never run: no deadline would pass, and nothing would be taken back.
func begun(stored, seen *appsv1.Deployment) appsv1.DeploymentStatus {
	status := *seen.Status.DeepCopy()
	was, c := stored.Annotations[util.RevisionAnnotation], util.GetDeploymentCondition(status, appsv1.DeploymentProgressing)
	if was != "" && was != seen.Annotations[util.RevisionAnnotation] && c != nil && c.Reason == util.NewRSAvailableReason {
		util.SetDeploymentCondition(&status, *util.NewDeploymentCondition(appsv1.DeploymentProgressing, corev1.ConditionTrue,
			util.FoundNewRSReason, fmt.Sprintf("Deployment %q is progressing.", seen.Name)))
	}
	return status
}

func (r reportingApps) ReplicaSets(namespace string) typedappsv1.ReplicaSetInterface {
	return reportingSets{r.AppsV1Interface.ReplicaSets(namespace), r.updates}
}

type reportingSets struct {
	typedappsv1.ReplicaSetInterface
	updates
}

// Update writes what [rollout.KeepRevision] leaves of a change.
func (r reportingSets) Update(ctx context.Context, set *appsv1.ReplicaSet, o metav1.UpdateOptions) (*appsv1.ReplicaSet, error) {
	owner := metav1.GetControllerOfNoCopy(set)
	if owner == nil || !hasUpdate(set) {
		return r.ReplicaSetInterface.Update(ctx, set, o)
	}
	d, err := r.deployments.Deployments(set.Namespace).Get(owner.Name)
	if err != nil {
		return nil, err
	}
	sets, way, err := r.state(d)
	if err != nil {
		return nil, err
	}
	set = set.DeepCopy()
	rollout.KeepRevision(d, sets, way, set)
	if slices.ContainsFunc(sets, func(stored *appsv1.ReplicaSet) bool { return equality.Semantic.DeepEqual(stored, set) }) {
		return set, nil
	}
	return r.ReplicaSetInterface.Update(ctx, set, o)
}
