package controller

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// reprieve is how long a pod stays on an unreachable peer beyond its toleration. That peer may only be cut off, so an
// eviction that no successor can follow would kill a healthy pod for nothing.
type reprieve int

const (
	noReprieve     reprieve = iota
	untilFenced             // until its peer's lease has ended
	untilPromoted           // until its volumes fail over, which needs that too
	untilPlaceable          // until another peer could run a successor
)

// reprieve decides about a pod on an unreachable peer.
func (t triage) reprieve(pod *corev1.Pod) reprieve {
	own, affinity := t.ownReprieve(pod), pod.Spec.Affinity
	if own != noReprieve || !isRunning(pod) || !isReplica(pod) || t.fenced(pod) || affinity == nil || affinity.PodAffinity == nil {
		return own
	}
	for _, term := range affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
		if t.anchored(pod, term) {
			return untilPlaceable
		}
	}
	return noReprieve
}

// anchored tells whether a term of a pod's affinity is met only on its node, and by a pod that stays there.
func (t triage) anchored(pod *corev1.Pod, term corev1.PodAffinityTerm) (anchored bool) {
	selector, err := metav1.LabelSelectorAsSelector(term.LabelSelector)
	if err != nil || term.TopologyKey != corev1.LabelHostname || term.NamespaceSelector != nil || len(term.Namespaces) > 0 {
		return false
	}
	for _, other := range t.pods {
		if other.Namespace != pod.Namespace || !selector.Matches(labels.Set(other.Labels)) {
			continue
		}
		if other.Spec.NodeName != pod.Spec.NodeName {
			return false
		}
		anchored = anchored || t.ownReprieve(other) != noReprieve
	}
	return anchored
}

func isRunning(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning
}

// ownReprieve ignores the pod's affinity to other pods.
func (t triage) ownReprieve(pod *corev1.Pod) reprieve {
	volumes, held := t.inherited(pod)
	switch fenced := t.fenced(pod); {
	case !isRunning(pod) || !held:
		return noReprieve
	case fenced && !slices.ContainsFunc(t.sharing(pod), t.movable):
		return untilPlaceable
	case fenced && slices.ContainsFunc(volumes, isReplicated):
		return untilPromoted
	case fenced:
		return untilFenced
	case isReplica(pod) && t.stranded(pod):
		return untilPlaceable
	}
	return noReprieve
}

func isReplicated(pv *corev1.PersistentVolume) bool { return volume.Kind(pv) == volume.KindReplicated }

// isReplica tells whether a pod's eviction has no other effect than a successor.
func isReplica(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && (owner.Kind == "ReplicaSet" || owner.Kind == "StatefulSet")
}

// inherited returns the volumes that a pod's successor would have too. They are not held if one has left the pod's peer,
// or its claim is being deleted.
func (t triage) inherited(pod *corev1.Pod) (volumes []*corev1.PersistentVolume, held bool) {
	held = true
	for _, v := range pod.Spec.Volumes {
		namespace, name := claimref.Of(pod, &v)
		claim, err := t.claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil || v.Ephemeral != nil {
			continue
		}
		if pv, err := t.volumes.Get(claim.Spec.VolumeName); err == nil {
			volumes = append(volumes, pv)
			held = held && claim.DeletionTimestamp == nil && (!isReplicated(pv) || volume.Home(pv) == pod.Spec.NodeName)
		}
	}
	return volumes, held
}

// movable is false for a replica that no other node suits.
func (t triage) movable(pod *corev1.Pod) bool { return !isReplica(pod) || t.placeable(pod) }

// sharing returns a pod, and all that are connected to it by volumes. It holds them up as long as it stays.
func (t triage) sharing(pod *corev1.Pod) []*corev1.Pod {
	group := []*corev1.Pod{pod}
	for i := 0; i < len(group); i++ {
		for _, pv := range volume.UsedBy(group[i], t.claims, t.volumes) {
			for _, other := range t.pods {
				active := other.DeletionTimestamp == nil && !podutil.IsPodTerminal(other)
				if active && !slices.Contains(group, other) && t.uses(other, volume.Name(pv)) {
					group = append(group, other)
				}
			}
		}
	}
	return group
}

func (t triage) uses(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(volume.UsedBy(pod, t.claims, t.volumes), func(pv *corev1.PersistentVolume) bool {
		return volume.Name(pv) == name
	})
}

// overdue returns the pods that only wait for the fence or for the failover of their volumes, and when the toleration
// of the next such pod ends; zero: there is none.
func (t triage) overdue(now time.Time) (pods map[*corev1.Pod]reprieve, next time.Time) {
	pods = map[*corev1.Pod]reprieve{}
	for _, node := range t.nodes {
		if !slices.ContainsFunc(node.Spec.Taints, unreachable) {
			continue
		}
		for _, pod := range t.pods {
			if pod.Spec.NodeName != node.Name {
				continue
			}
			at, ever := evictedAt(pod, node)
			switch at, r := at.Add(evictLate), t.reprieve(pod); {
			case !ever || r != untilFenced && r != untilPromoted:
			case !at.After(now):
				pods[pod] = r
			case next.IsZero() || at.Before(next):
				next = at
			}
		}
	}
	return pods, next
}

// holdsVolumes reports whether a deleted pod still keeps its replicated volumes on an unreachable peer. It does for as
// long as it would have without the deletion: a failover loses the last writes, so deleting a pod must not cause one.
func (t triage) holdsVolumes(pod *corev1.Pod, now time.Time) bool {
	if pod.DeletionTimestamp == nil || pod.Status.Phase != corev1.PodRunning || disrupted(pod) {
		return false
	}
	i := slices.IndexFunc(t.nodes, func(n *corev1.Node) bool {
		return n.Name == pod.Spec.NodeName && slices.ContainsFunc(n.Spec.Taints, unreachable)
	})
	if volumes, held := t.inherited(pod); i < 0 || !held || !slices.ContainsFunc(volumes, isReplicated) {
		return false
	}
	if at, ever := evictedAt(pod, t.nodes[i]); !ever || now.Before(at) {
		return true
	}
	return !slices.ContainsFunc(t.sharing(pod), func(user *corev1.Pod) bool {
		return t.movable(user) || user.Spec.NodeName != "" && user.Spec.NodeName != pod.Spec.NodeName
	})
}

// undeleted returns the pods, with a copy that is not being deleted in place of each that [triage.holdsVolumes].
func (t triage) undeleted(pods []*corev1.Pod, now time.Time) []*corev1.Pod {
	pods = slices.Clone(pods)
	for i, pod := range pods {
		if t.holdsVolumes(pod, now) {
			pods[i] = new(*pod)
			pods[i].DeletionTimestamp = nil
		}
	}
	return pods
}

// VolumePods are [volume.PodsOf] as the leader sees them: only those that hold up a failover.
func VolumePods(pods []*corev1.Pod, nodes []*corev1.Node, claims corelisters.PersistentVolumeClaimLister,
	volumes corelisters.PersistentVolumeLister,
) []lifecycle.Pod {
	t, now := triage{nodes: nodes, pods: pods, claims: claims, volumes: volumes}, time.Now()
	overdue, _ := t.overdue(now)
	return volume.PodsOf(t.undeleted(withoutOverdue(pods, overdue), now), claims, volumes)
}

func withoutOverdue(pods []*corev1.Pod, overdue map[*corev1.Pod]reprieve) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return overdue[pod] != noReprieve })
}
