package imageupdate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// fieldManager owns the annotation, so that server-side apply by anybody else leaves it alone.
const fieldManager = "rookery-image-updates"

// object is a Deployment, StatefulSet or DaemonSet.
type object struct {
	metav1.ObjectMeta
	template corev1.PodTemplateSpec
	paused   bool
	observed int64 // generation
}

// get is nil if the workload is gone, or of another kind.
func get(ctx context.Context, client kubernetes.Interface, w workload) (o *object, err error) {
	switch apps := client.AppsV1(); w.Kind {
	case "Deployment":
		d, failed := apps.Deployments(w.Namespace).Get(ctx, w.Name, metav1.GetOptions{})
		if err = failed; err == nil {
			o = &object{d.ObjectMeta, d.Spec.Template, d.Spec.Paused, d.Status.ObservedGeneration}
		}
	case "StatefulSet":
		s, failed := apps.StatefulSets(w.Namespace).Get(ctx, w.Name, metav1.GetOptions{})
		if err = failed; err == nil {
			o = &object{s.ObjectMeta, s.Spec.Template, false, s.Status.ObservedGeneration}
		}
	case "DaemonSet":
		d, failed := apps.DaemonSets(w.Namespace).Get(ctx, w.Name, metav1.GetOptions{})
		if err = failed; err == nil {
			o = &object{d.ObjectMeta, d.Spec.Template, false, d.Status.ObservedGeneration}
		}
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return o, err
}

// names tells whether a container of the template has that image.
func (o *object) names(ref string) bool {
	return slices.ContainsFunc(containers(&o.template.Spec), func(c corev1.Container) bool { return c.Image == ref })
}

// asks tells whether it wants newer images. A malformed annotation asks for nothing.
func (o *object) asks() bool {
	_, asks, _ := parsePolicy(o.Annotations[Annotation])
	return asks
}

func containers(spec *corev1.PodSpec) []corev1.Container {
	return slices.Concat(spec.InitContainers, spec.Containers)
}

// setPins changes the template, unless the workload has changed since it was read.
func setPins(ctx context.Context, client kubernetes.Interface, w workload, was *object, all pins) error {
	type fields = map[string]any
	patch, err := json.Marshal(fields{
		"metadata": fields{"resourceVersion": was.ResourceVersion},
		"spec":     fields{"template": fields{"metadata": fields{"annotations": fields{workloads.ImageDigestsAnnotation: all.String()}}}},
	})
	if err != nil {
		return err
	}
	switch apps, options := client.AppsV1(), (metav1.PatchOptions{FieldManager: fieldManager}); w.Kind {
	case "Deployment":
		_, err = apps.Deployments(w.Namespace).Patch(ctx, w.Name, types.MergePatchType, patch, options)
	case "StatefulSet":
		_, err = apps.StatefulSets(w.Namespace).Patch(ctx, w.Name, types.MergePatchType, patch, options)
	default:
		_, err = apps.DaemonSets(w.Namespace).Patch(ctx, w.Name, types.MergePatchType, patch, options)
	}
	return err
}

// pullSecrets are those of a pod that exist. A pod goes on without the others, too.
func pullSecrets(ctx context.Context, client kubernetes.Interface, pod *corev1.Pod) (all []corev1.Secret, err error) {
	for _, to := range pod.Spec.ImagePullSecrets {
		if to.Name == "" {
			continue
		}
		secret, err := client.CoreV1().Secrets(pod.Namespace).Get(ctx, to.Name, metav1.GetOptions{})
		if err == nil {
			all = append(all, *secret)
		} else if !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("read the imagePullSecret %s: %w", to.Name, err)
		}
	}
	return all, nil
}

// heldBySource says why the Source of a workload lets nothing change now; empty if it does, or there is none.
func heldBySource(ctx context.Context, clients Clients, o *object) (string, error) {
	owner := o.Labels[workloads.SourceLabel]
	if owner == "" && o.Labels[compose.ProjectLabel] != "" {
		project, err := clients.Typed.CoreV1().ConfigMaps(o.Namespace).Get(ctx, "compose-project", metav1.GetOptions{})
		if err == nil {
			owner = project.Labels[workloads.SourceLabel]
		} else if !apierrors.IsNotFound(err) {
			return "", err
		}
	}
	if owner == "" {
		return "", nil
	}
	list, err := clients.Dynamic.Resource(delivery.Resource()).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("list Sources: %w", err)
	}
	for _, item := range list.Items {
		var s delivery.Source
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &s); err != nil {
			return "", fmt.Errorf("read the Source %s/%s: %w", item.GetNamespace(), item.GetName(), err)
		}
		switch {
		case s.Owner() != owner:
		case s.Spec.Hold != "":
			return fmt.Sprintf("the source %s/%s is on hold", s.Namespace, s.Name), nil
		case s.Status.Update != nil:
			return fmt.Sprintf("the source %s/%s is being updated", s.Namespace, s.Name), nil
		}
	}
	return "", nil
}
