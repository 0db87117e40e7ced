package scheduler

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/klog/v2"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/util"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	localityName = "VolumeLocality"
	// localityWeight is more than all other plugins but [pressure] together: moving a volume takes longer than anything else.
	localityWeight = 100
	// placementKey has the *placement of a pod in the state of its scheduling cycle.
	placementKey fwk.StateKey = localityName
)

// locality is the plugin that keeps pods which share a replicated volume on one node, and has pods start where their
// volumes are, or at least a copy. It gathers the facts; [place] decides.
type locality struct {
	snapshot   fwk.SharedLister
	pods       corelisters.PodLister
	claims     corelisters.PersistentVolumeClaimLister
	volumes    corelisters.PersistentVolumeLister
	classes    storagelisters.StorageClassLister
	attributes storagelisters.VolumeAttributesClassLister
}

var _ interface {
	fwk.PreFilterPlugin
	fwk.FilterPlugin
	fwk.ScorePlugin
	fwk.EnqueueExtensions
} = &locality{}

func newLocality(_ context.Context, _ runtime.Object, h fwk.Handle) (fwk.Plugin, error) {
	core := h.SharedInformerFactory().Core().V1()
	return &locality{
		snapshot:   h.SnapshotSharedLister(),
		pods:       core.Pods().Lister(),
		claims:     core.PersistentVolumeClaims().Lister(),
		volumes:    core.PersistentVolumes().Lister(),
		classes:    h.SharedInformerFactory().Storage().V1().StorageClasses().Lister(),
		attributes: h.SharedInformerFactory().Storage().V1().VolumeAttributesClasses().Lister(),
	}, nil
}

// Name implements fwk.Plugin.
func (*locality) Name() string { return localityName }

// Clone implements fwk.StateData. A placement is never changed.
func (p *placement) Clone() fwk.StateData { return p }

// PreFilter implements fwk.PreFilterPlugin. It decides once for the whole scheduling cycle, and leaves refusals to
// Filter: one here would keep other plugins from writing the state that their PostFilter reads.
func (l *locality) PreFilter(
	_ context.Context, state fwk.CycleState, pod *corev1.Pod, nodes []fwk.NodeInfo,
) (*fwk.PreFilterResult, *fwk.Status) {
	var p placement
	if hasClaims(pod) {
		others, err := l.claimUsers(nodes)
		if err != nil {
			return nil, fwk.AsStatus(err)
		}
		p = place(pod, others, func(claim string) (location, bool) { return l.locate(claimref.Split(claim, pod.Namespace)) })
		p.joinUsers(pod, others, l.onOneNode)
		for _, claim := range claimref.All(pod, pod.Namespace) {
			if need, is := l.poolNeed(claimref.Split(claim, pod.Namespace)); is {
				p.pools = append(p.pools, need)
			}
		}
	}
	state.Write(placementKey, &p)
	if p.wait == "" && p.only == "" && len(p.barred)+len(p.pools) == 0 {
		return nil, fwk.NewStatus(fwk.Skip)
	}
	return nil, nil
}

func hasClaims(pod *corev1.Pod) bool { return len(claimref.All(pod, "")) > 0 }

// claimUsers returns the pods with claims. Those with a node are taken from the scheduler's snapshot, which also has
// the assumed ones: they were given a node a moment ago, and the API does not know it yet.
func (l *locality) claimUsers(nodes []fwk.NodeInfo) ([]*corev1.Pod, error) {
	var all []*corev1.Pod
	placed := map[types.UID]bool{}
	for _, node := range nodes {
		for _, info := range node.GetPods() {
			if pod := info.GetPod(); hasClaims(pod) {
				all, placed[pod.UID] = append(all, pod), true
			}
		}
	}
	listed, err := l.pods.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	for _, pod := range listed {
		if pod.Spec.NodeName == "" && !placed[pod.UID] && hasClaims(pod) {
			all = append(all, pod)
		}
	}
	return all, nil
}

// locate is a [locate] for a namespace. Listers fail only for what does not exist; the plugin VolumeBinding reports that.
func (l *locality) locate(namespace, name string) (location, bool) {
	claim, err := l.claims.PersistentVolumeClaims(namespace).Get(name)
	if err != nil {
		return location{}, false
	}
	pv, err := l.volumes.Get(claim.Spec.VolumeName)
	if err != nil {
		class, err := l.classes.Get(storagehelpers.GetPersistentVolumeClaimClass(claim))
		return location{}, err == nil && class.Provisioner == volume.Driver && volume.ClassKind(class) == volume.KindReplicated
	}
	if volume.Kind(pv) != volume.KindReplicated || claimref.Taken(pv, claim) {
		return location{}, false
	}
	r := volume.RecordOf(pv, nil)
	at := location{home: r.Primary(), target: r.Target, copies: r.InSync, refusing: r.Refusing, aliases: alias.OfVolume(pv)}
	if !r.Made || len(r.InSync) == 0 {
		at.copies = r.Copies // they may have what it begins with, or get the last changes of a primary that is being stopped
	}
	if _, err := l.snapshot.NodeInfos().Get(at.target); err != nil {
		at.target = "" // no pod waits for a move to a peer that was removed
	}
	return at, true
}

// PreFilterExtensions implements fwk.PreFilterPlugin. There are none: preempting pods of one node frees no claim that
// is held on another.
func (*locality) PreFilterExtensions() fwk.PreFilterExtensions { return nil }

// Filter implements fwk.FilterPlugin.
func (*locality) Filter(_ context.Context, state fwk.CycleState, _ *corev1.Pod, node fwk.NodeInfo) *fwk.Status {
	p, err := placementOf(state)
	if err != nil {
		return fwk.AsStatus(err)
	}
	for _, need := range p.pools {
		if why := need.refusal(node.Node()); why != "" {
			return fwk.NewStatus(fwk.UnschedulableAndUnresolvable, why)
		}
	}
	if why := p.refusal(node.Node().Name); why != "" {
		return fwk.NewStatus(fwk.UnschedulableAndUnresolvable, why)
	}
	return nil
}

// Score implements fwk.ScorePlugin.
func (*locality) Score(_ context.Context, state fwk.CycleState, _ *corev1.Pod, node fwk.NodeInfo) (int64, *fwk.Status) {
	p, err := placementOf(state)
	if err != nil {
		return 0, fwk.AsStatus(err)
	}
	return p.score(node.Node().Name), nil
}

// ScoreExtensions implements fwk.ScorePlugin.
func (*locality) ScoreExtensions() fwk.ScoreExtensions { return nil }

func placementOf(state fwk.CycleState) (*placement, error) {
	data, err := state.Read(placementKey)
	if err != nil {
		return nil, fmt.Errorf("read the placement of the pod: %w", err)
	}
	return data.(*placement), nil
}

// EventsToRegister implements fwk.EnqueueExtensions: after these events, a pod that was refused here is tried again.
func (*locality) EventsToRegister(context.Context) ([]fwk.ClusterEventWithHint, error) {
	return []fwk.ClusterEventWithHint{
		{Event: fwk.ClusterEvent{Resource: fwk.AssignedPod, ActionType: fwk.All}, QueueingHintFn: afterPodChange},
		{Event: fwk.ClusterEvent{Resource: fwk.PersistentVolume, ActionType: fwk.All}, QueueingHintFn: afterVolumeChange},
		{Event: fwk.ClusterEvent{Resource: fwk.PersistentVolumeClaim, ActionType: fwk.Update}}, // it may ask for another pool
		{Event: fwk.ClusterEvent{Resource: fwk.StorageClass, ActionType: fwk.Add}},
		{Event: fwk.ClusterEvent{Resource: fwk.Node, ActionType: fwk.Add | fwk.Delete | fwk.UpdateNodeAnnotation}},
	}, nil
}

// afterPodChange queues a pod when another one begins or ceases to hold one of its claims.
func afterPodChange(_ klog.Logger, pod *corev1.Pod, oldObj, newObj any) (fwk.QueueingHint, error) {
	before, after, err := util.As[*corev1.Pod](oldObj, newObj)
	if err != nil {
		return fwk.Queue, err
	}
	claims := claimref.All(pod, "")
	holds := func(other *corev1.Pod) bool {
		return other != nil && active(other) && claimref.Uses(other, "", claims...)
	}
	// A claim on a NAS is held until a terminating pod is gone.
	freed := before != nil && !ended(before) && (after == nil || ended(after)) && claimref.Uses(before, "", claims...)
	if holds(before) == holds(after) && !freed {
		return fwk.QueueSkip, nil
	}
	return fwk.Queue, nil
}

// afterVolumeChange queues a pod when a volume has another home, target or state.
func afterVolumeChange(_ klog.Logger, _ *corev1.Pod, oldObj, newObj any) (fwk.QueueingHint, error) {
	before, after, err := util.As[*corev1.PersistentVolume](oldObj, newObj)
	if err != nil {
		return fwk.Queue, err
	}
	if before != nil && after != nil && volume.Home(before) == volume.Home(after) &&
		before.Annotations[volume.PoolAnnotation] == after.Annotations[volume.PoolAnnotation] &&
		before.Annotations[volume.TargetAnnotation] == after.Annotations[volume.TargetAnnotation] &&
		before.Annotations[volume.StateAnnotation] == after.Annotations[volume.StateAnnotation] {
		return fwk.QueueSkip, nil
	}
	return fwk.Queue, nil
}
