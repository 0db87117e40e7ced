// Package workloads tells from a pod alone which workload it belongs to, as its user has declared it. It reads no
// other object, so node and peer can ask without informers of ReplicaSets.
package workloads

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ImageDigestsAnnotation of a pod template has the digest of each image that was updated within its tag, as a JSON
// object. Whoever writes templates leaves it as it is.
const ImageDigestsAnnotation = "rookery.io/image-digests"

// SourceLabel names the Source that applies an object, also in a Helm release. Of a Compose project, only the
// ConfigMap compose-project has it.
const SourceLabel = "delivery.rookery.io/source"

// Of is the kind and name of a pod's Deployment, else of its controller, else "Pod" and its own name. A Deployment
// shows in the name of its ReplicaSet, which ends in the pod's template hash. Whether a Job is a CronJob's does not
// show in the pod, and is left to the caller.
func Of(pod *corev1.Pod) (kind, name string) {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return "Pod", pod.Name
	}
	hash := pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	if name, ok := strings.CutSuffix(owner.Name, "-"+hash); ok && owner.Kind == "ReplicaSet" {
		return "Deployment", name
	}
	return owner.Kind, owner.Name
}
