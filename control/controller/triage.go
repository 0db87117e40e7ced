package controller

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
	"github.com/rundigitalplatform/rookery/volume"
)

// triage decides about the pods of a peer that is unfit or unreachable. Those that have nowhere to go are left running.
type triage struct {
	nodes   []*corev1.Node
	pods    []*corev1.Pod // of all nodes
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
}

// fenced tells whether a pod runs only under its peer's lease.
func (t triage) fenced(pod *corev1.Pod) bool {
	return volume.RunsOnce(pod, t.claims, t.volumes) && !volume.Pinned(pod, t.claims, t.volumes)
}

// stranded tells whether a pod needs no lease, and would get no successor on another node while its peer does no work.
// Evicting it gains nothing, whether that peer is unfit or unreachable.
func (t triage) stranded(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp != nil || t.fenced(pod) {
		return false
	}
	volumes, _ := t.inherited(pod)
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner == nil || owner.Kind == "StatefulSet" || !t.placeable(pod) ||
		slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool { return volume.Home(pv) != "" })
}

// placeable tells whether another node suits a pod and those of its volumes that are not replicated, and has room for it.
// None does for a pod that [triage.rests].
func (t triage) placeable(pod *corev1.Pod) bool {
	if t.rests(pod) {
		return false
	}
	volumes, _ := t.inherited(pod)
	next := *pod
	next.Spec.NodeName = ""
	// The pods of its node go with it. Without a place there is no name, and the reason is of no use here.
	others := slices.DeleteFunc(slices.Clone(t.pods), func(other *corev1.Pod) bool { return other.Spec.NodeName == pod.Spec.NodeName })
	places, _ := successor.Site{Nodes: t.nodes, Pods: others}.Places(&next)
	return slices.ContainsFunc(t.nodes, func(n *corev1.Node) bool {
		return n.Name != pod.Spec.NodeName && slices.Contains(places, n.Name) && placement.Suits(pod, n) == nil &&
			!slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool {
				return !isReplicated(pv) && storagehelpers.CheckNodeAffinity(pv, n.Labels) != nil
			})
	})
}

// stays tells whether a pod is left on an unfit peer. Unlike a dead one, that still has the files of hostPath volumes.
func (t triage) stays(pod *corev1.Pod) bool {
	volumes, _ := t.inherited(pod)
	return t.stranded(pod) || pod.DeletionTimestamp == nil && !t.fenced(pod) &&
		slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool { return pv.Spec.HostPath != nil })
}

// serves tells whether a pod keeps its traffic: it stays, and its controller has no ready one on another node.
func (t triage) serves(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return t.stays(pod) && (owner == nil || !slices.ContainsFunc(t.pods, func(other *corev1.Pod) bool {
		its := metav1.GetControllerOfNoCopy(other)
		return its != nil && its.UID == owner.UID && other.Spec.NodeName != pod.Spec.NodeName && podutil.IsPodReady(other)
	}))
}

// rests tells whether a user has stopped a pod, and no other has to be where it is. A successor would not run, and
// would lack its files. But a replicated volume has to fail over, for its folder and its backups.
func (t triage) rests(pod *corev1.Pod) bool {
	follows := func(other *corev1.Pod) bool {
		a := other.Spec.Affinity
		return other.Namespace == pod.Namespace && a != nil && a.PodAffinity != nil &&
			len(a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0 && !podoptions.Stopped(other) && !podutil.IsPodTerminal(other)
	}
	volumes, _ := t.inherited(pod)
	return podoptions.Stopped(pod) && !slices.ContainsFunc(volumes, isReplicated) && !slices.ContainsFunc(t.pods, follows) &&
		!slices.ContainsFunc(t.sharing(pod), func(other *corev1.Pod) bool { return !podoptions.Stopped(other) })
}
