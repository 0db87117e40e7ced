package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// provisionerKey is the annotation by which the binder says who shall make a claim's volume,
	// selectedNodeKey the one by which the scheduler says where its pod will be.
	provisionerKey  = "volume.kubernetes.io/storage-provisioner"
	selectedNodeKey = "volume.kubernetes.io/selected-node"
)

// provisioner makes PersistentVolumes for claims of our classes, and deletes those that nobody has any more.
type provisioner struct {
	*env
	client    kubernetes.Interface
	claims    corelisters.PersistentVolumeClaimLister
	volumes   corelisters.PersistentVolumeLister
	classes   storagelisters.StorageClassLister
	nodes     corelisters.NodeLister
	events    record.EventRecorder
	snapshots snapshots.Interface
	wake      waker
	told      map[types.UID]string // why a claim has no volume

	checkpoints *checkpointAccess
	retry       *time.Timer
}

func runProvisioner(ctx context.Context, e *env) error {
	// No role of Kubernetes' own is for who makes volumes.
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	api, err := snapshotClient(e.cfg)
	if err != nil {
		return err
	}
	claims, volumes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes()
	classes, nodes := e.Storage().V1().StorageClasses(), e.Core().V1().Nodes()
	w := newWaker()
	if err := errors.Join(w.on(claims.Informer()), w.on(volumes.Informer()), w.on(classes.Informer()), w.on(nodes.Informer())); err != nil {
		return err
	}
	if err := e.synced(ctx, claims.Informer(), volumes.Informer(), classes.Informer(), nodes.Informer()); err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, volume.Driver)
	defer stopEvents()
	p := &provisioner{
		env: e, client: client, claims: claims.Lister(), volumes: volumes.Lister(), classes: classes.Lister(), nodes: nodes.Lister(),
		events: events, snapshots: api, wake: w, told: map[types.UID]string{},
		checkpoints: newCheckpointAccess(e), retry: time.AfterFunc(time.Hour, w.wake),
	}
	defer p.retry.Stop()
	e.loop(ctx, w, nil, rareTick, p.reconcile)
	return nil
}

func (p *provisioner) reconcile(ctx context.Context) error {
	claims, err1 := p.claims.List(labels.Everything())
	volumes, err2 := p.volumes.List(labels.Everything())
	nodes, err3 := p.nodes.List(labels.Everything())
	if err := errors.Join(err1, err2, err3); err != nil {
		return fmt.Errorf("list claims, volumes and nodes: %w", err)
	}
	errs := []error{p.place(ctx, volumes, nodes), p.noteAliases(ctx, claims, volumes)}
	for _, pv := range volumes {
		if err := p.noteDeletion(ctx, pv); err != nil {
			errs = append(errs, fmt.Errorf("note why the claim of volume %s is deleted: %w", pv.Name, err))
			continue
		}
		if begins(volumes, volume.Name(pv)) {
			continue // a clone is being made of it
		}
		if err := p.retire(ctx, pv); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("delete volume %s: %w", pv.Name, err))
		}
	}
	for _, claim := range claims { // after the deletions of their namesakes are noted
		if err := p.provision(ctx, claim); err != nil {
			errs = append(errs, fmt.Errorf("make a volume for claim %s/%s: %w", claim.Namespace, claim.Name, err))
		}
	}
	return errors.Join(errs...)
}

// provision makes the volume that a claim waits for, if it is ours to make.
func (p *provisioner) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.DeletionTimestamp != nil || claim.Spec.VolumeName != "" || claim.Annotations[provisionerKey] != volume.Driver || claim.Spec.StorageClassName == nil {
		return nil
	}
	class, err := p.classes.Get(*claim.Spec.StorageClassName)
	if apierrors.IsNotFound(err) {
		return nil // the binder says so
	}
	if err != nil {
		return err
	}
	node, err := p.home(ctx, claim, class)
	if err != nil || node == "" {
		return err
	}
	origin, at, err := p.origin(ctx, claim, node)
	if refused := new(refusal); errors.As(err, &refused) {
		p.refuse(claim, err)
		time.AfterFunc(tick, p.wake.wake)
		return nil
	}
	if err != nil {
		return err
	}
	if origin != nil {
		node = at // the volume follows its pod from there
	}
	pv, err := volume.Provision(claim, class, node, origin)
	if err != nil {
		p.refuse(claim, err)
		return nil
	}
	if done, err := p.setAttributes(ctx, claim, pv); !done {
		return err
	}
	if origin == nil {
		if empty, err := p.startEmpty(ctx, claim, class, pv); !empty || err != nil {
			return err
		}
	}
	_, err = p.client.CoreV1().PersistentVolumes().Create(ctx, pv, metav1.CreateOptions{})
	switch {
	case apierrors.IsAlreadyExists(err):
		return nil
	case err != nil:
		return err
	}
	p.events.Eventf(claim, corev1.EventTypeNormal, "ProvisioningSucceeded", "Volume %s is on node %s", pv.Name, node)
	if modes := claim.Spec.AccessModes; volume.Kind(pv) == volume.KindReplicated &&
		(slices.Contains(modes, corev1.ReadWriteMany) || slices.Contains(modes, corev1.ReadOnlyMany)) {
		p.events.Event(claim, corev1.EventTypeNormal, "OneMachineAtATime",
			"Many pods can use the volume, on one machine at a time: they are placed together, and move together")
	}
	return nil
}

// startEmpty reports whether a claim without a data source gets the new volume pv. If not, the claim has got its former
// data, or waits for it.
func (p *provisioner) startEmpty(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass,
	pv *corev1.PersistentVolume) (bool, error) {
	if claim.Annotations[volume.ImportAnnotation] == volume.ImportFirst {
		volume.AwaitImport(pv)
	} else if given, err := p.giveBack(ctx, claim, class, pv); given || err != nil {
		return false, err
	}
	err := p.checkEmpty(ctx, claim)
	if refused := new(refusal); errors.As(err, &refused) {
		p.refuse(claim, err)
		p.retry.Reset(tick) // kept data is not watched
		return false, nil
	}
	return err == nil, err
}

// setAttributes gives a new volume the claim's VolumeAttributesClass, if it names one; or refuses the claim for now.
func (p *provisioner) setAttributes(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) (bool, error) {
	name := attributesClassOf(claim)
	if name == "" {
		return true, nil
	}
	class, err := p.client.StorageV1().VolumeAttributesClasses().Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		err = noAttributesClass(name)
	case err != nil:
		return false, err
	default:
		err = volume.SetAttributes(pv, class)
	}
	if err != nil {
		p.refuse(claim, err)
		p.retry.Reset(tick) // these classes are not watched here
	}
	return err == nil, nil
}

// refuse says why a claim gets no volume, once.
func (p *provisioner) refuse(claim *corev1.PersistentVolumeClaim, why error) {
	if p.told[claim.UID] != why.Error() {
		p.told[claim.UID] = why.Error()
		p.events.Event(claim, corev1.EventTypeWarning, "ProvisioningFailed", why.Error())
	}
}

// pool is the one in which a claim's volume is made.
func (p *provisioner) pool(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (string, error) {
	if name := attributesClassOf(claim); name != "" {
		attributes, err := p.client.StorageV1().VolumeAttributesClasses().Get(ctx, name, metav1.GetOptions{})
		if !apierrors.IsNotFound(err) { // else setAttributes says so
			return volume.PoolFor(claim, class, attributes), err
		}
	}
	return volume.PoolFor(claim, class, nil), nil
}

// home is the node that gets a claim's volume; "": it is not known yet. A class that does not wait for
// the first pod leaves the choice to us: the Ready node with the pool and the fewest volumes.
func (p *provisioner) home(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (string, error) {
	if node := claim.Annotations[selectedNodeKey]; node != "" {
		return node, nil
	}
	if class.VolumeBindingMode != nil && *class.VolumeBindingMode == storagev1.VolumeBindingWaitForFirstConsumer {
		return "", nil
	}
	pool, err := p.pool(ctx, claim, class)
	if err != nil {
		return "", err
	}
	nodes, err1 := p.nodes.List(labels.Everything())
	volumes, err2 := p.volumes.List(labels.Everything())
	if pool != volume.DefaultPool {
		nodes = slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return !volume.Takes(n, pool) })
		if len(nodes) == 0 {
			p.refuse(claim, fmt.Errorf("no peer has the pool %s: add it with `rookery pools add`", pool))
		}
	}
	return roomiest(nodes, volumes), errors.Join(err1, err2)
}

// roomiest is the node that takes pods and has the fewest volumes, the first by name of several; "": there is none.
func roomiest(nodes []*corev1.Node, volumes []*corev1.PersistentVolume) (best string) {
	has := map[string]int{}
	for _, pv := range volumes {
		has[volume.Home(pv)]++
	}
	for _, n := range nodes {
		if n.Spec.Unschedulable || status(n.Status.Conditions, corev1.NodeReady) != corev1.ConditionTrue {
			continue
		}
		if best == "" || has[n.Name] < has[best] || has[n.Name] == has[best] && n.Name < best {
			best = n.Name
		}
	}
	return best
}

// retire deletes a volume whose claim is gone, if its reclaim policy says so. Its peer deletes the files
// first; where the peer was removed from the cluster, nobody can.
func (p *provisioner) retire(ctx context.Context, pv *corev1.PersistentVolume) error {
	home := volume.Home(pv)
	if home == "" {
		return nil
	}
	same := &metav1.Preconditions{UID: &pv.UID}
	if pv.DeletionTimestamp == nil {
		if pv.Status.Phase != corev1.VolumeReleased || pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
			return nil
		}
		return p.client.CoreV1().PersistentVolumes().Delete(ctx, pv.Name, metav1.DeleteOptions{Preconditions: same})
	}
	_, err := p.client.CoreV1().Nodes().Get(ctx, home, metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		return err
	}
	pv = pv.DeepCopy()
	pv.Finalizers = slices.DeleteFunc(pv.Finalizers, func(f string) bool { return f == volume.FilesFinalizer })
	_, err = p.client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	return err
}
