package updatehold

import (
	"cmp"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/kubernetes/pkg/controller"
)

// update is a change of a template that stops a pod before its successor runs, and has not stopped one yet.
type update struct {
	// previous is the revision that runs.
	previous string
	// leaving are the pods that stop for the successors. A successor prefers the node of the one with its index.
	leaving []*corev1.Pod
	// successors all have to be able to start. There is none if the template selects no node.
	successors []*corev1.Pod
}

// serving tells whether one of the pods is ready.
func serving(pods []*corev1.Pod) bool { return slices.ContainsFunc(pods, podutil.IsPodReady) }

// ready counts the pods that are. Only these need a successor that fits.
func ready(pods []*corev1.Pod) int {
	return len(slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return !podutil.IsPodReady(pod) }))
}

// activeOf returns the pods of an owner that have not ended and are not being deleted, sorted by name.
func activeOf(pods corelisters.PodLister, owner metav1.Object) []*corev1.Pod {
	all, _ := pods.Pods(owner.GetNamespace()).List(labels.Everything()) // a cache has no errors
	all = slices.DeleteFunc(all, func(pod *corev1.Pod) bool {
		return !metav1.IsControlledBy(pod, owner) || !controller.IsPodActive(pod)
	})
	slices.SortFunc(all, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// newPod returns the pod that a controller would make of a template. Its revision is a label, as in the real one.
func newPod(template *corev1.PodTemplateSpec, owner metav1.Object, kind, label, revision string) *corev1.Pod {
	t := template.DeepCopy()
	pod := &corev1.Pod{Spec: t.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: owner.GetNamespace(), GenerateName: owner.GetName() + "-",
		Labels: map[string]string{}, Annotations: t.Annotations,
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(owner, appsv1.SchemeGroupVersion.WithKind(kind))},
	}}
	maps.Copy(pod.Labels, t.Labels)
	pod.Labels[label] = revision
	return pod
}
