package scheduler

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/informers"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/volumebinding"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// binder is Kubernetes' volume binder with less delay. That one looks once a second whether the new claims of a pod are
// bound, and they are after some tens of milliseconds.
type binder struct {
	volumebinding.SchedulerVolumeBinder
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	nodes   corelisters.NodeLister
}

// hastenBinding gives the plugin VolumeBinding a [binder]. Call it before the scheduler runs.
func hastenBinding(sched *scheduler.Scheduler, view informers.SharedInformerFactory) {
	core := view.Core().V1()
	for _, profile := range sched.Profiles {
		for _, plugin := range profile.EnqueueExtensions() { // the only list that has the plugins themselves
			if binding, is := plugin.(*volumebinding.VolumeBinding); is {
				binding.Binder = binder{
					binding.Binder, core.PersistentVolumeClaims().Lister(), core.PersistentVolumes().Lister(), core.Nodes().Lister(),
				}
			}
		}
	}
}

// BindPodVolumes implements volumebinding.SchedulerVolumeBinder. All failures are for Kubernetes' binder to find.
func (b binder) BindPodVolumes(ctx context.Context, pod *corev1.Pod, volumes *volumebinding.PodVolumes) error {
	ctx, cancel := context.WithCancel(ctx)
	early := make(chan bool, 1)
	go func() {
		defer cancel()
		early <- b.awaitBound(ctx, pod)
	}()
	err := b.bind(ctx, pod, volumes)
	cancel()
	if <-early {
		return nil
	}
	return err
}

// bind tries again after a conflict. Pods that share a new claim all write their node into it, and those that come
// second would wait up to two seconds for their next turn.
func (b binder) bind(ctx context.Context, pod *corev1.Pod, volumes *volumebinding.PodVolumes) error {
	for pause := 5 * time.Millisecond; ; pause *= 2 {
		err := b.SchedulerVolumeBinder.BindPodVolumes(ctx, pod, volumes)
		if !apierrors.IsConflict(err) || pause > 200*time.Millisecond || !backoff.Sleep(ctx, pause) {
			return err
		}
		for _, p := range volumes.DynamicProvisions {
			now, err := b.claims.PersistentVolumeClaims(p.PVC.Namespace).Get(p.PVC.Name)
			if err == nil && now.Annotations[storagehelpers.AnnSelectedNode] == pod.Spec.NodeName {
				p.PVC = now.DeepCopy()
			}
		}
	}
}

// awaitBound returns true when the pod's claims are bound, and false when ctx ends.
func (b binder) awaitBound(ctx context.Context, pod *corev1.Pod) bool {
	for pause := 5 * time.Millisecond; backoff.Sleep(ctx, pause); pause = min(pause*5/4, time.Second) {
		if b.bound(pod) {
			return true
		}
	}
	return false
}

// bound tells whether all claims of a pod are bound to volumes that its node can have.
func (b binder) bound(pod *corev1.Pod) bool {
	node, err := b.nodes.Get(pod.Spec.NodeName)
	if err != nil {
		return false
	}
	for _, ref := range claimref.All(pod, "") {
		namespace, name := claimref.Split(ref, "")
		claim, err := b.claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil || claim.Status.Phase != corev1.ClaimBound { // that is written last, and the node asks for it
			return false
		}
		pv, err := b.volumes.Get(claim.Spec.VolumeName)
		if err != nil || storagehelpers.CheckNodeAffinity(pv, node.Labels) != nil {
			return false
		}
	}
	return true
}
