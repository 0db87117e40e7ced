package controller

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// orderedTogether is how long after another replica the first one may get its order to start.
const orderedTogether = 2 * time.Second

// waitsForReplica says for which other replica of its Deployment a pod waits; "": for none.
func (s dependencies) waitsForReplica(pod *corev1.Pod, p patience) string {
	kind, name := workloads.Of(pod)
	deployment := named(s.deployments, name)
	if kind != "Deployment" || deployment == nil {
		return ""
	}
	if old := lastUser(pod, deployment, s.pods); old != nil {
		return "waits for pod " + old.Name + " to end, which has its volume"
	}
	if !p.resumes && replica.FollowsFirst(pod) && s.awaitsFirst(pod, deployment, p) {
		return "waits for replica 1 to start"
	}
	return ""
}

// lastUser returns a pod of another template that is stopping, and has one of the replica's own claims; or nil. A rolling
// update does not wait for that.
func lastUser(pod *corev1.Pod, workload metav1.Object, pods []*corev1.Pod) *corev1.Pod {
	own := slices.DeleteFunc(claimref.All(pod, pod.Namespace), func(claim string) bool { return replica.OfClaim(workload, claim) == 0 })
	for _, old := range pods {
		if old.DeletionTimestamp != nil && old.Spec.NodeName != "" && !podutil.IsPodTerminal(old) && !podoptions.Lost(old) &&
			!sameController(old, pod) && claimref.Uses(old, pod.Namespace, own...) {
			return old
		}
	}
	return nil
}

// awaitsFirst tells whether no other replica has started, and replica 1 is still to do so.
func (s dependencies) awaitsFirst(pod *corev1.Pod, deployment *appsv1.Deployment, p patience) bool {
	started := podoptions.Dependency{Container: pod.Spec.Containers[0].Name, Condition: podoptions.WhenStarted}
	isOther := func(other *corev1.Pod) bool {
		return other.UID != pod.UID && sameController(other, pod) && replica.Live(other)
	}
	isFirst := func(other *corev1.Pod) bool { return isOther(other) && replica.Number(other) == 1 }
	if others, _ := s.ofPods(started, true, isOther); others == reached {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(s.pods), func(other *corev1.Pod) bool { return !isOther(other) })
	if !slices.ContainsFunc(others, isFirst) { // it comes unless the replicas are complete without it
		return len(others)+1 < int(*deployment.Spec.Replicas)
	}
	first, _ := s.ofPods(started, true, isFirst)
	return first != dismissed || p.waited < orderedTogether
}

func sameController(a, b *corev1.Pod) bool {
	ofA, ofB := metav1.GetControllerOfNoCopy(a), metav1.GetControllerOfNoCopy(b)
	return ofA != nil && ofB != nil && ofA.UID == ofB.UID
}
