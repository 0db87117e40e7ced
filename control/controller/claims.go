package controller

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/volume/ephemeral"
	"k8s.io/kubernetes/pkg/controller/volume/persistentvolume"
	"k8s.io/kubernetes/pkg/controller/volume/pvcprotection"
	"k8s.io/kubernetes/pkg/controller/volume/pvprotection"
	"k8s.io/kubernetes/pkg/controller/volume/vacprotection"
)

// bindingResync is upstream's default.
const bindingResync = 15 * time.Second

// claimControllers are Kubernetes' own for persistent volumes. Making volumes is ours (provision.go).
func claimControllers() []controller {
	return []controller{
		{name: "persistentvolume-binder", user: "persistent-volume-binder", run: runBinder, rare: rare(claimsOf, volumesOf)},
		{name: "persistentvolumeclaim-protection", user: "pvc-protection-controller", run: runClaimProtection, rare: rare(claimsOf)},
		{name: "persistentvolume-protection", user: "pv-protection-controller", run: runVolumeProtection, rare: rare(volumesOf)},
		{name: "volumeattributesclass-protection", user: "volumeattributesclass-protection-controller", run: runAttributesProtection,
			rare: rare(attributesOf)},
		{name: "ephemeral-volume", user: "ephemeral-volume-controller", run: runEphemeralClaims, rare: rare(podsOf), counts: wantsEphemeralClaim},
	}
}

func runBinder(ctx context.Context, e *env) error {
	c, err := persistentvolume.NewController(ctx, persistentvolume.ControllerParameters{
		KubeClient: e.client, SyncPeriod: bindingResync, EnableDynamicProvisioning: true,
		VolumeInformer: e.Core().V1().PersistentVolumes(), ClaimInformer: e.Core().V1().PersistentVolumeClaims(), ClassInformer: e.Storage().V1().StorageClasses(),
		PodInformer: e.Core().V1().Pods(), NodeInformer: e.Core().V1().Nodes(),
	})
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	e.Start(ctx.Done())
	c.Run(ctx)
	return nil
}

func runClaimProtection(ctx context.Context, e *env) error {
	c, err := pvcprotection.NewPVCProtectionController(klog.FromContext(ctx), e.Core().V1().PersistentVolumeClaims(), e.Core().V1().Pods(), e.client)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, 1)
}

func runVolumeProtection(ctx context.Context, e *env) error {
	c, err := pvprotection.NewPVProtectionController(klog.FromContext(ctx), e.Core().V1().PersistentVolumes(), e.client)
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, 1)
}

func runAttributesProtection(ctx context.Context, e *env) error {
	core := e.Core().V1()
	c, err := vacprotection.NewVACProtectionController(klog.FromContext(ctx), e.client, core.PersistentVolumeClaims(),
		core.PersistentVolumes(), e.Storage().V1().VolumeAttributesClasses())
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, 1)
}

func runEphemeralClaims(ctx context.Context, e *env) error {
	c, err := ephemeral.NewController(ctx, e.client, e.Core().V1().Pods(), e.Core().V1().PersistentVolumeClaims())
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	return e.runWorkers(ctx, c.Run, workers)
}

func claimsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Core().V1().PersistentVolumeClaims().Informer()
}

func volumesOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Core().V1().PersistentVolumes().Informer()
}

func podsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Core().V1().Pods().Informer()
}

// wantsEphemeralClaim: the pod has a volume for which a claim is made.
func wantsEphemeralClaim(obj any) bool {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return false
	}
	for _, v := range pod.Spec.Volumes {
		if v.Ephemeral != nil {
			return true
		}
	}
	return false
}
