package volume

import (
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/component-helpers/storage/ephemeral"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

const (
	// FailoverAnnotation of a claim, or of a StatefulSet's pod, says what becomes of it when its peer is cut
	// off; FailoverWait: it stays there.
	FailoverAnnotation = "rookery.io/failover"
	FailoverWait       = "wait"
)

// RunsOnce tells whether a pod must not run twice in the cluster, and may run elsewhere when its peer is cut
// off. Such a pod needs a lease (package fence). These do: pods with a replicated volume, for it goes on
// elsewhere, unless one of them waits, and so all do; those with a ReadWriteOnce claim on a NAS; and those of
// StatefulSets or with an address on a LAN, unless they have data on that machine alone.
func RunsOnce(pod *v1.Pod, claims corelisters.PersistentVolumeClaimLister, volumes corelisters.PersistentVolumeLister) bool {
	owner := metav1.GetControllerOf(pod)
	once := owner != nil && (owner.Kind == "StatefulSet" || movesAddress(pod)) && pod.Annotations[FailoverAnnotation] != FailoverWait
	moves := false
	for i := range pod.Spec.Volumes {
		namespace, name := claimref.Of(pod, &pod.Spec.Volumes[i])
		if name == "" {
			continue
		}
		claim, err := claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			continue // not there: it keeps the pod nowhere
		}
		pv, err := volumes.Get(claim.Spec.VolumeName)
		switch waits := claim.Annotations[FailoverAnnotation] == FailoverWait; {
		case waits && err == nil && Kind(pv) == KindReplicated:
			return false
		case waits:
			once = false
		case err != nil:
		case Kind(pv) == KindReplicated, nas.Holds(pv) && nas.OneNode(pv.Spec.AccessModes):
			moves = true
		case Kind(pv) == KindLocal || pv.Spec.NodeAffinity != nil || pv.Spec.HostPath != nil || pv.Spec.Local != nil:
			once = false
		}
	}
	return once || moves
}

// movesAddress tells whether a pod has an address on a LAN, and its node affinity does not name a single peer.
func movesAddress(pod *v1.Pod) bool {
	if len(podoptions.LANs(pod.Annotations)) == 0 {
		return false
	}
	affinity := ptr.Deref(ptr.Deref(pod.Spec.Affinity, v1.Affinity{}).NodeAffinity, v1.NodeAffinity{})
	terms := ptr.Deref(affinity.RequiredDuringSchedulingIgnoredDuringExecution, v1.NodeSelector{}).NodeSelectorTerms
	return len(terms) != 1 || !slices.ContainsFunc(terms[0].MatchExpressions, func(r v1.NodeSelectorRequirement) bool {
		return r.Key == v1.LabelHostname && r.Operator == v1.NodeSelectorOpIn && len(r.Values) == 1
	})
}

// ClaimName is that of the claim behind a pod's volume; "": there is none in the pod's namespace.
func ClaimName(pod *v1.Pod, v *v1.Volume) string {
	switch {
	case v.PersistentVolumeClaim != nil:
		return v.PersistentVolumeClaim.ClaimName
	case v.Ephemeral != nil:
		return ephemeral.VolumeClaimName(pod, v)
	}
	return ""
}
