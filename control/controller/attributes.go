package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/volume"
)

// modifier gives the volumes of bound claims the parameters of their VolumeAttributesClasses, as a CSI resizer does.
type modifier struct {
	client  kubernetes.Interface
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	classes storagelisters.VolumeAttributesClassLister
}

func runModifier(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w, watched := newWaker(), []cache.SharedIndexInformer{claimsOf(e), volumesOf(e), attributesOf(e)}
	for _, informer := range watched {
		if err := w.on(informer); err != nil {
			return err
		}
	}
	if err := e.synced(ctx, watched...); err != nil {
		return err
	}
	core := e.Core().V1()
	m := modifier{client, core.PersistentVolumeClaims().Lister(), core.PersistentVolumes().Lister(),
		e.Storage().V1().VolumeAttributesClasses().Lister()}
	e.loop(ctx, w, nil, rareTick, m.reconcile)
	return nil
}

func attributesOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Storage().V1().VolumeAttributesClasses().Informer()
}

// attributesClassOf is "" for a claim without one.
func attributesClassOf(claim *corev1.PersistentVolumeClaim) string {
	return ptr.Deref(claim.Spec.VolumeAttributesClassName, "")
}

// hasAttributes: the claim names a class, or has withdrawn one that could not be applied.
func hasAttributes(obj any) bool {
	claim, ok := obj.(*corev1.PersistentVolumeClaim)
	return ok && (attributesClassOf(claim) != "" || claim.Status.ModifyVolumeStatus != nil)
}

func (m modifier) reconcile(ctx context.Context) error {
	claims, err := m.claims.List(labels.Everything())
	errs := []error{err}
	for _, claim := range claims {
		if !hasAttributes(claim) || claim.Status.Phase != corev1.ClaimBound {
			continue
		}
		if err := m.modify(ctx, claim); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("modify the volume of claim %s/%s: %w", claim.Namespace, claim.Name, err))
		}
	}
	return errors.Join(errs...)
}

// modify changes the volume first, so that the claim never reports a class that is not in force.
func (m modifier) modify(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	was, err := m.volumes.Get(claim.Spec.VolumeName)
	if err != nil {
		return err
	}
	pv := was.DeepCopy()
	state, why := m.apply(pv, attributesClassOf(claim))
	if !equality.Semantic.DeepEqual(pv, was) {
		_, err := m.client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
		return err // which leads here again
	}
	next := claim.DeepCopy()
	if reportModification(next, state, why); equality.Semantic.DeepEqual(next.Status, claim.Status) {
		return nil
	}
	_, err = m.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, next, metav1.UpdateOptions{})
	return err
}

// apply gives pv a class, if one is named. It returns how far that is, and why; both are zero when it is done.
func (m modifier) apply(pv *corev1.PersistentVolume, name string) (corev1.PersistentVolumeClaimModifyVolumeStatus, error) {
	if name == "" {
		return "", nil
	}
	class, err := m.classes.Get(name)
	if err != nil { // a cache has no other
		return corev1.PersistentVolumeClaimModifyVolumePending, noAttributesClass(name)
	}
	if err := volume.SetAttributes(pv, class); err != nil {
		return corev1.PersistentVolumeClaimModifyVolumeInfeasible, err
	}
	if pool := volume.Pool(pv); class.Parameters["pool"] == pool && volume.InPool(pv) != pool {
		return corev1.PersistentVolumeClaimModifyVolumeInProgress,
			fmt.Errorf("the files are not in pool %s yet: `rookery pools` shows their move, if their peer has that pool", pool)
	}
	return "", nil
}

func noAttributesClass(name string) error {
	return refuse("VolumeAttributesClass %s does not exist: create it, or name another", name)
}

// reportModification writes the outcome of [modifier.apply] into a claim's status.
func reportModification(claim *corev1.PersistentVolumeClaim, state corev1.PersistentVolumeClaimModifyVolumeStatus, why error) {
	status, name := &claim.Status, attributesClassOf(claim)
	now := corev1.PersistentVolumeClaimCondition{
		Type: corev1.PersistentVolumeClaimVolumeModifyVolumeError, Status: corev1.ConditionTrue, Reason: string(state),
	}
	if state == corev1.PersistentVolumeClaimModifyVolumeInProgress {
		now.Type = corev1.PersistentVolumeClaimVolumeModifyingVolume
	}
	status.ModifyVolumeStatus = nil
	if why != nil {
		now.Message = why.Error()
		status.ModifyVolumeStatus = &corev1.ModifyVolumeStatus{TargetVolumeAttributesClassName: name, Status: state}
	} else if name != "" {
		status.CurrentVolumeAttributesClassName = &name
	}
	status.Conditions = slices.DeleteFunc(status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
		return c.Message != now.Message && (c.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError ||
			c.Type == corev1.PersistentVolumeClaimVolumeModifyingVolume)
	})
	if why != nil && !slices.ContainsFunc(status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool { return c.Type == now.Type }) {
		now.LastTransitionTime = metav1.Now()
		status.Conditions = append(status.Conditions, now)
	}
}
