// Package health is the one view of a workload, and the one verdict on its pods. Both are pure. Automatic rollback,
// Sources, Compose and `status` read them, and differ only in their [Patience] and in what they do about a verdict.
// The console, which judges what it watches in the browser, passes the same cases: see testdata.
package health

import (
	"cmp"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// Workload is a Deployment, ReplicaSet, StatefulSet, DaemonSet or Job. It shares its memory with that object.
type Workload struct {
	metav1.Object
	Kind     string
	Template *corev1.PodTemplateSpec
	// Wanted is how many pods it should have at a time.
	Wanted int32
	// Observed: its controller has seen its present spec.
	Observed bool
	// Refused is why its pods are not created, and Failure why its controller has given its present spec up.
	Refused, Failure string
}

// WorkloadOf reads a pointer to one of these kinds. For anything else it returns the zero value.
func WorkloadOf(obj any) Workload {
	of := func(o metav1.Object, kind string, template *corev1.PodTemplateSpec, wanted *int32, observed int64) Workload {
		return Workload{
			Object: o, Kind: kind, Template: template, Wanted: ptr.Deref(wanted, 1), Observed: observed >= o.GetGeneration(),
		}
	}
	switch o := obj.(type) {
	case *appsv1.Deployment:
		w := of(o, "Deployment", &o.Spec.Template, o.Spec.Replicas, o.Status.ObservedGeneration)
		for _, c := range o.Status.Conditions {
			switch {
			case c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue:
				w.Refused = c.Message
			case c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse && w.Observed:
				w.Failure = c.Message
			}
		}
		return w
	case *appsv1.ReplicaSet:
		w := of(o, "ReplicaSet", &o.Spec.Template, o.Spec.Replicas, o.Status.ObservedGeneration)
		for _, c := range o.Status.Conditions {
			if c.Type == appsv1.ReplicaSetReplicaFailure && c.Status == corev1.ConditionTrue {
				w.Refused = c.Message
			}
		}
		return w
	case *appsv1.StatefulSet:
		return of(o, "StatefulSet", &o.Spec.Template, o.Spec.Replicas, o.Status.ObservedGeneration)
	case *appsv1.DaemonSet:
		return of(o, "DaemonSet", &o.Spec.Template, &o.Status.DesiredNumberScheduled, o.Status.ObservedGeneration)
	case *batchv1.Job:
		w := of(o, "Job", &o.Spec.Template, o.Spec.Parallelism, o.Generation)
		w.Wanted = min(w.Wanted, ptr.Deref(o.Spec.Completions, w.Wanted))
		for _, c := range o.Status.Conditions {
			if (c.Type == batchv1.JobFailed || c.Type == batchv1.JobFailureTarget) && c.Status == corev1.ConditionTrue {
				w.Failure = cmp.Or(c.Message, c.Reason, "failed")
			}
		}
		return w
	}
	return Workload{}
}

// Owns tells whether a pod is the workload's, and whether it is also of its present template. It goes by owners, since
// a workload of the same name may have gone before. sets include the ReplicaSets of a Deployment.
func (w Workload) Owns(pod *corev1.Pod, sets []*appsv1.ReplicaSet) (own, current bool) {
	own = metav1.IsControlledBy(pod, w)
	switch o := w.Object.(type) {
	case *appsv1.Deployment:
		i := slices.IndexFunc(sets, func(set *appsv1.ReplicaSet) bool {
			return metav1.IsControlledBy(pod, set) && metav1.IsControlledBy(set, o)
		})
		return i >= 0, i >= 0 && equality.Semantic.DeepEqual(TemplateOf(sets[i]), o.Spec.Template)
	case *appsv1.StatefulSet:
		return own, own && pod.Labels[appsv1.StatefulSetRevisionLabel] == o.Status.UpdateRevision
	case *appsv1.DaemonSet:
		return own, own && pod.Labels["pod-template-generation"] == o.Annotations[appsv1.DeprecatedTemplateGeneration]
	}
	return own, own
}

// TemplateOf is that of a ReplicaSet as its Deployment had it. Only its labels are a copy.
func TemplateOf(set *appsv1.ReplicaSet) corev1.PodTemplateSpec {
	template := set.Spec.Template
	template.Labels = maps.Clone(template.Labels)
	delete(template.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	return template
}

// Claims are those that a pod names. Ephemeral volumes are left out.
func Claims(spec *corev1.PodSpec) (names []string) {
	for _, v := range spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return names
}
