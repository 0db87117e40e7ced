package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/devicetainteviction"
	"k8s.io/kubernetes/pkg/controller/resourceclaim"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// deviceControllers are those of dynamic resource allocation.
func deviceControllers() []controller {
	const claims, taints = "resource-claim-controller", "device-taint-eviction-controller"
	return []controller{
		{name: "resourceclaim", user: claims, run: runResourceClaims, rare: rare(allPodsOf, resourceClaimsOf), counts: isOrHasClaim},
		{name: "resourceclaim-release", user: claims, run: runClaimRelease, rare: rare(resourceClaimsOf)},
		{name: "device-taint-eviction", user: taints, run: runDeviceTaints, rare: rare(resourceClaimsOf, taintRulesOf)},
	}
}

func resourceClaimsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Resource().V1().ResourceClaims().Informer()
}

func taintRulesOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Resource().V1().DeviceTaintRules().Informer()
}

func isOrHasClaim(obj any) bool {
	pod, isPod := obj.(*corev1.Pod)
	return !isPod || len(pod.Spec.ResourceClaims) > 0
}

// runResourceClaims makes claims from templates, and deallocates those whose pods have ended.
func runResourceClaims(ctx context.Context, e *env) error {
	r := e.Resource().V1()
	// Pod groups are for gang scheduling, which is off.
	c, err := resourceclaim.NewController(klog.FromContext(ctx), e.client, e.Core().V1().Pods(), nil,
		r.ResourceClaims(), r.ResourceClaimTemplates())
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, workers)
}

// runDeviceTaints evicts the pods whose devices have a NoExecute taint.
func runDeviceTaints(ctx context.Context, e *env) error {
	r := e.Resource().V1()
	c := devicetainteviction.New(e.client, e.Core().V1().Pods(), r.ResourceClaims(), r.ResourceSlices(),
		r.DeviceTaintRules(), r.DeviceClasses(), "device-taint-eviction-controller")
	e.Start(ctx.Done())
	return c.Run(ctx, workers)
}

// runClaimRelease takes named claims from the pods of lost nodes. Such a pod stays until its machine returns, and
// Kubernetes' controller would have its successor wait as long.
func runClaimRelease(ctx context.Context, e *env) error {
	w, pods, claims := newWaker(), e.Core().V1().Pods(), resourceClaimsOf(e)
	_, err := pods.Informer().AddEventHandler(cache.FilteringResourceEventHandler{Handler: w.handler(), FilterFunc: isLostPod})
	if err := errors.Join(err, w.on(claims)); err != nil {
		return err
	}
	if err := e.synced(ctx, pods.Informer(), claims); err != nil {
		return err
	}
	e.loop(ctx, w, nil, rareTick, func(ctx context.Context) (failures error) {
		for _, claim := range cached[resourcev1.ResourceClaim](claims) {
			if claim = withoutLostPods(claim, pods.Lister()); claim == nil {
				continue
			}
			_, err := e.client.ResourceV1().ResourceClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{})
			if err == nil {
				e.logger.Info("claim is taken from the pods of a lost node", "namespace", claim.Namespace, "claim", claim.Name)
			} else if !stale(err) {
				failures = errors.Join(failures, fmt.Errorf("release ResourceClaim %s/%s: %w", claim.Namespace, claim.Name, err))
			}
		}
		return failures
	})
	return nil
}

// withoutLostPods returns the claim deallocated, if all its pods are lost; nil: it stays as it is. So does one that no
// successor could use, one that the scheduler has not allocated, and one whose devices other nodes reach too: a pod
// that is only cut off may still be using them, and its successor can share the claim.
func withoutLostPods(claim *resourcev1.ResourceClaim, pods corelisters.PodLister) *resourcev1.ResourceClaim {
	owner, status := metav1.GetControllerOfNoCopy(claim), &claim.Status
	if owner != nil && owner.Kind == "Pod" || len(status.ReservedFor) == 0 || status.Allocation == nil ||
		!slices.Contains(claim.Finalizers, resourcev1.Finalizer) || !namesNodes(status.Allocation.NodeSelector) {
		return nil
	}
	for _, user := range status.ReservedFor {
		if pod, err := pods.Pods(claim.Namespace).Get(user.Name); err != nil || pod.UID != user.UID || !podoptions.Lost(pod) {
			return nil
		}
	}
	claim = claim.DeepCopy()
	claim.Status = resourcev1.ResourceClaimStatus{}
	return claim
}

// namesNodes tells whether a selector is that of an allocation of devices in one machine.
func namesNodes(selector *corev1.NodeSelector) bool {
	return selector != nil && len(selector.NodeSelectorTerms) == 1 && len(selector.NodeSelectorTerms[0].MatchFields) > 0
}
