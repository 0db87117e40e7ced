package rebalance

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// replacesAnnotation of a successor has the UID of the pod that it was started for. It has no effect once that ends.
const replacesAnnotation = "rookery.io/replaces"

// active tells whether a pod has not ended and is not being deleted.
func active(pod *corev1.Pod) bool {
	return pod != nil && pod.DeletionTimestamp == nil && !podutil.IsPodTerminal(pod)
}

func ready(pod *corev1.Pod) bool { return active(pod) && podutil.IsPodReady(pod) }

// IsSuccessor tells whether a pod was started by a move.
func IsSuccessor(pod *corev1.Pod) bool { return pod.Annotations[replacesAnnotation] != "" }

// Surplus tells whether a pod is a successor whose predecessor is among the pods, and active. A ReplicaSet does not
// count such a pod. So the one write that ends the old pod, whoever makes it, also makes the successor a replica.
func Surplus(pod *corev1.Pod, pods []*corev1.Pod) bool {
	uid := types.UID(pod.Annotations[replacesAnnotation])
	return uid != "" && slices.ContainsFunc(pods, func(old *corev1.Pod) bool {
		return old.UID == uid && active(old) && ownerOf(old) != "" && ownerOf(old) == ownerOf(pod)
	})
}

func ownerOf(object metav1.Object) types.UID {
	if owner := metav1.GetControllerOfNoCopy(object); owner != nil {
		return owner.UID
	}
	return ""
}

// successorName is shaped as the names that the API generates.
func successorName(set *appsv1.ReplicaSet, suffix string) string {
	const longest = 58 // with five more it is a host name
	prefix := set.Name + "-"
	return prefix[:min(len(prefix), longest)] + suffix
}

// newSuccessor is the pod that the ReplicaSet would make, bound to the target.
func newSuccessor(set *appsv1.ReplicaSet, a *Active) *corev1.Pod {
	t := set.Spec.Template.DeepCopy()
	pod := &corev1.Pod{Spec: t.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: set.Namespace, Name: a.Successor, GenerateName: set.Name + "-",
		Labels: t.Labels, Annotations: t.Annotations, Finalizers: t.Finalizers,
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))},
	}}
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, replacesAnnotation, string(a.UID))
	podoptions.Resume(pod, nil)
	pod.Spec.NodeName, pod.Spec.SchedulingGates = a.To, foreignGates(&pod.Spec)
	return pod
}

// asReplica gives a successor the number of the pod that it replaces, and what goes with that. old may be nil.
func asReplica(next, old *corev1.Pod) *corev1.Pod {
	if old != nil {
		replica.Succeed(next, old)
	}
	return next
}

// foreignGates are the scheduling gates but [podoptions.Gate]. A pod that moves has run, so it need not wait again.
func foreignGates(spec *corev1.PodSpec) []corev1.PodSchedulingGate {
	return slices.DeleteFunc(slices.Clone(spec.SchedulingGates), func(g corev1.PodSchedulingGate) bool {
		return g.Name == podoptions.Gate
	})
}
