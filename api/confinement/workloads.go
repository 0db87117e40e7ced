// Package confinement tells whether the users of a namespace can be kept inside it by the Pod Security level baseline.
// It changes nothing: peer/routes/users labels namespaces, admin/status names those that are not confined, and
// admission asks what a pod needs, and what a namespace's workloads have already.
package confinement

import (
	"context"
	"errors"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/pod-security-admission/api"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Enforced tells whether a namespace enforces the level baseline, or a stricter one.
func Enforced(namespace *corev1.Namespace) bool {
	level := namespace.Labels[podoptions.EnforceLabel]
	return level != "" && level != string(api.LevelPrivileged)
}

// Opened reports whether an administrator has lifted the confinement of the namespace with these labels. A namespace
// without a level is neither opened nor [Enforced]: only its administrators may exceed the level baseline.
func Opened(labels map[string]string) bool {
	return labels[podoptions.EnforceLabel] == string(api.LevelPrivileged)
}

// Workload is a pod, or what makes pods.
type Workload struct {
	Kind, Name string // the kind in lower case
	Template   *corev1.PodTemplateSpec
	Past       bool // it has ended, or is an earlier revision of a Deployment
}

// Workloads lists those of a namespace, owners before what they own.
func Workloads(ctx context.Context, client kubernetes.Interface, namespace string) (all []Workload, _ error) {
	add := func(list runtime.Object, err error) error {
		if err != nil {
			return fmt.Errorf("list the workloads of namespace %s: %w", namespace, err)
		}
		return meta.EachListItem(list, func(obj runtime.Object) error {
			if w := WorkloadOf(obj); w.Template != nil {
				all = append(all, w)
			}
			return nil
		})
	}
	apps, batch, core, every := client.AppsV1(), client.BatchV1(), client.CoreV1(), metav1.ListOptions{}
	err := errors.Join(
		add(apps.Deployments(namespace).List(ctx, every)), add(apps.StatefulSets(namespace).List(ctx, every)),
		add(apps.DaemonSets(namespace).List(ctx, every)), add(batch.CronJobs(namespace).List(ctx, every)),
		add(batch.Jobs(namespace).List(ctx, every)), add(apps.ReplicaSets(namespace).List(ctx, every)),
		add(core.ReplicationControllers(namespace).List(ctx, every)), add(core.Pods(namespace).List(ctx, every)),
	)
	return all, err
}

// WorkloadOf returns the workload that an object is; its Template is nil for other kinds.
func WorkloadOf(obj runtime.Object) Workload {
	switch o := obj.(type) {
	case *appsv1.Deployment:
		return Workload{"deployment", o.Name, &o.Spec.Template, false}
	case *appsv1.StatefulSet:
		return Workload{"statefulset", o.Name, &o.Spec.Template, false}
	case *appsv1.DaemonSet:
		return Workload{"daemonset", o.Name, &o.Spec.Template, false}
	case *batchv1.CronJob:
		return Workload{"cronjob", o.Name, &o.Spec.JobTemplate.Spec.Template, false}
	case *batchv1.Job: // never past: Compose and Sources run a completed one again
		return Workload{"job", o.Name, &o.Spec.Template, false}
	case *appsv1.ReplicaSet:
		replaced := metav1.GetControllerOfNoCopy(o) != nil && ptr.Deref(o.Spec.Replicas, 1) == 0
		return Workload{"replicaset", o.Name, &o.Spec.Template, replaced}
	case *corev1.ReplicationController:
		return Workload{"replicationcontroller", o.Name, o.Spec.Template, false}
	case *corev1.Pod:
		ended := o.Status.Phase == corev1.PodSucceeded || o.Status.Phase == corev1.PodFailed
		return Workload{"pod", o.Name, &corev1.PodTemplateSpec{ObjectMeta: o.ObjectMeta, Spec: o.Spec}, ended}
	}
	return Workload{}
}
