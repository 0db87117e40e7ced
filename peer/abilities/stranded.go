package abilities

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
	"github.com/rundigitalplatform/rookery/volume"
)

// toleratedIfStranded has a probe's finding count as tolerated only while the peer has a pod that would be killed for
// it, and could start nowhere else. That is so for all pods of a leader that has found nobody to hand over to, and has
// no room for the writes of a failover.
func (p Peer) toleratedIfStranded(probe fitness.Probe) fitness.Probe {
	check := probe.Check
	probe.Check = func() fitness.Finding {
		f, m := check(), p.Serving()
		f.Tolerated = f.Tolerated && m != nil && (p.Store.Refuses() || stranded(m.Site(), p.Self, m.Fenced))
		return f
	}
	return probe
}

// stranded reports whether the other nodes could not take all the fenced pods of one node, with their volumes.
func stranded(site successor.Site, node string, fenced func(*corev1.Pod) bool) bool {
	own := slices.DeleteFunc(slices.Clone(site.Pods), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != node })
	site = site.Without(own...)
	site.Nodes = slices.DeleteFunc(slices.Clone(site.Nodes), func(n *corev1.Node) bool { return n.Name == node })
	for _, pod := range own {
		if pod.DeletionTimestamp != nil || podutil.IsPodTerminal(pod) || !fenced(pod) {
			continue
		}
		next := *pod
		next.Spec.NodeName = ""
		places, err := site.Places(&next)
		if err != nil || slices.ContainsFunc(site.Volumes, func(pv *corev1.PersistentVolume) bool { return lacksCopy(pod, pv) }) {
			return true
		}
		site = site.With(&next, places[0])
	}
	return false
}

// lacksCopy tells whether a pod uses a replicated volume that no other peer has.
func lacksCopy(pod *corev1.Pod, pv *corev1.PersistentVolume) bool {
	claim := pv.Spec.ClaimRef
	return claim != nil && claimref.Uses(pod, claim.Namespace, claim.Name) && volume.Kind(pv) == volume.KindReplicated &&
		len(volume.Copies(pv)) == 0
}
