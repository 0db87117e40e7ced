// Package rerun is what lets a Job with pod options run more than once, as a container does under Docker. The API
// server resets such a Job at an order, the leader gives it new pods, and the node agent tells an interrupted run from a
// complete one. Other Jobs behave as in Kubernetes.
package rerun

import (
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

// Annotation of a Job has the time of the last order to run it again. The write that changes it empties the Job's status.
const Annotation = "rookery.io/run-again"

// SuspendedAnnotation of a Job names the Checkpoint whose update it came with, once that is undone. It is suspended
// then, unless it has failed. A user may resume it, or run it again.
const SuspendedAnnotation = "rookery.io/suspended-by"

// Now is a value of [Annotation] that differs from the last one, also within a second.
func Now() string { return time.Now().UTC().Format(time.RFC3339Nano) }

// Applies tells whether a pod is that of a Job, and has options.
func Applies(pod *v1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && owner.Kind == "Job" && pod.Annotations[podoptions.Annotation] != ""
}

// Began is when a Job was created or last ordered to run again, in whole seconds like all times of the API.
func Began(job metav1.Object) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, job.GetAnnotations()[Annotation]); err == nil {
		return at.Truncate(time.Second)
	}
	return job.GetCreationTimestamp().Time
}

// Layers is the value of [keptlayers.Annotation] for the next run of a Job: of each replica, the last pod that has run.
func Layers(pods []*v1.Pod) string {
	var last []*v1.Pod
	for _, r := range replica.Of(slices.DeleteFunc(slices.Clone(pods), func(pod *v1.Pod) bool {
		return !slices.ContainsFunc(pod.Status.ContainerStatuses, keptlayers.HasRun)
	})) {
		last = append(last, r.Pod)
	}
	return keptlayers.List(last)
}

// Replaced tells whether a pod is of an earlier run of a Job. A cache may still have it.
func Replaced(job metav1.Object, pod *v1.Pod) bool {
	return slices.Contains(keptlayers.On(pod.Spec.NodeName, job.GetAnnotations()), pod.UID)
}
