package controller

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

// workload is a Deployment, StatefulSet or DaemonSet.
type workload struct {
	metav1.Object
	object   runtime.Object
	kind     string
	template *corev1.PodTemplateSpec
}

func templated(obj any) (workload, bool) {
	switch o := obj.(type) {
	case *appsv1.Deployment:
		return workload{o, o, "Deployment", &o.Spec.Template}, true
	case *appsv1.StatefulSet:
		return workload{o, o, "StatefulSet", &o.Spec.Template}, true
	case *appsv1.DaemonSet:
		return workload{o, o, "DaemonSet", &o.Spec.Template}, true
	}
	return workload{}, false
}

func (w workload) String() string { return w.kind + " " + w.GetNamespace() + "/" + w.GetName() }

func (w workload) patch(ctx context.Context, api kubernetes.Interface, how types.PatchType, patch []byte, manager string) error {
	resource := map[string]string{"Deployment": "deployments", "StatefulSet": "statefulsets", "DaemonSet": "daemonsets"}[w.kind]
	return api.AppsV1().RESTClient().Patch(how).Namespace(w.GetNamespace()).Resource(resource).Name(w.GetName()).
		Param("fieldManager", manager).Body(patch).Do(ctx).Error()
}
