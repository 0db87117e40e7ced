package controller

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	typedappsv1 "k8s.io/client-go/kubernetes/typed/apps/v1"
	appslisters "k8s.io/client-go/listers/apps/v1"
)

// arming is the client of Kubernetes' Deployment and StatefulSet controllers. It arms a Checkpoint before they record
// a new version, so that no pod of that can come first.
type arming struct {
	kubernetes.Interface
	*armer
}

// armer has the listers of the controller that it is for; the others are nil.
type armer struct {
	*checkpointAccess
	deployments  appslisters.DeploymentLister
	sets         appslisters.ReplicaSetLister
	statefulSets appslisters.StatefulSetLister
}

func armingDeployments(e *env) kubernetes.Interface {
	apps := e.Apps().V1()
	return arming{e.client, &armer{newCheckpointAccess(e), apps.Deployments().Lister(), apps.ReplicaSets().Lister(), nil}}
}

func armingStatefulSets(e *env) kubernetes.Interface {
	return arming{e.client, &armer{checkpointAccess: newCheckpointAccess(e), statefulSets: e.Apps().V1().StatefulSets().Lister()}}
}

func (c arming) AppsV1() typedappsv1.AppsV1Interface {
	return armingApps{c.Interface.AppsV1(), c.armer}
}

type armingApps struct {
	typedappsv1.AppsV1Interface
	*armer
}

func (c armingApps) ReplicaSets(namespace string) typedappsv1.ReplicaSetInterface {
	return armingSets{c.AppsV1Interface.ReplicaSets(namespace), c.armer}
}

func (c armingApps) ControllerRevisions(namespace string) typedappsv1.ControllerRevisionInterface {
	return armingRevisions{c.AppsV1Interface.ControllerRevisions(namespace), c.armer, namespace}
}

type armingSets struct {
	typedappsv1.ReplicaSetInterface
	*armer
}

func (c armingSets) Create(ctx context.Context, set *appsv1.ReplicaSet, o metav1.CreateOptions) (*appsv1.ReplicaSet, error) {
	if err := c.before(ctx, set); err != nil {
		return nil, err
	}
	return c.ReplicaSetInterface.Create(ctx, set, o)
}

func (c armingSets) Update(ctx context.Context, set *appsv1.ReplicaSet, o metav1.UpdateOptions) (*appsv1.ReplicaSet, error) {
	if err := c.before(ctx, set); err != nil {
		return nil, err
	}
	return c.ReplicaSetInterface.Update(ctx, set, o)
}

func (c armingSets) before(ctx context.Context, set *appsv1.ReplicaSet) error {
	owner := metav1.GetControllerOfNoCopy(set)
	if owner == nil {
		return nil
	}
	d, err := c.deployments.Deployments(set.Namespace).Get(owner.Name)
	if err != nil {
		return err
	}
	stored, _ := c.sets.ReplicaSets(set.Namespace).Get(set.Name) // or nil
	return c.armForSet(ctx, d, stored, set)
}

type armingRevisions struct {
	typedappsv1.ControllerRevisionInterface
	*armer
	namespace string
}

func (c armingRevisions) Create(ctx context.Context, r *appsv1.ControllerRevision, o metav1.CreateOptions) (
	*appsv1.ControllerRevision, error) {
	if err := c.before(ctx, r); err != nil {
		return nil, err
	}
	return c.ControllerRevisionInterface.Create(ctx, r, o)
}

// Update is how an earlier revision becomes the newest.
func (c armingRevisions) Update(ctx context.Context, r *appsv1.ControllerRevision, o metav1.UpdateOptions) (
	*appsv1.ControllerRevision, error) {
	if err := c.before(ctx, r); err != nil {
		return nil, err
	}
	return c.ControllerRevisionInterface.Update(ctx, r, o)
}

func (c armingRevisions) before(ctx context.Context, r *appsv1.ControllerRevision) error {
	owner := metav1.GetControllerOfNoCopy(r)
	if owner == nil {
		return nil
	}
	set, err := c.statefulSets.StatefulSets(c.namespace).Get(owner.Name)
	if err != nil {
		return err
	}
	w, _ := templated(set)
	return c.armFor(ctx, w, r.Name)
}
