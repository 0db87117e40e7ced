package admission

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/batch"
	"k8s.io/kubernetes/pkg/apis/core"
)

// mergeWarningsName warns when kubectl's client-side apply has left other ports than the manifest has. Its patch
// identifies a port by the number alone, so it confuses 53/TCP and 53/UDP.
const mergeWarningsName = "MergeWarnings"

type mergeWarnings struct{ *admission.Handler }

// Validate implements admission.ValidationInterface.
func (mergeWarnings) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	manifest := appliedManifest(a)
	if manifest == nil {
		return nil
	}
	want, had, has := portsByNumber(manifest), portsByNumber(a.GetOldObject()), portsByNumber(a.GetObject())
	for _, port := range slices.Sorted(maps.Keys(want)) {
		if max(len(want[port]), len(had[port])) > 1 && !slices.Equal(want[port], has[port]) {
			warning.AddWarning(ctx, "", fmt.Sprintf("%s %s: %s is now %v, but the manifest has %v. kubectl confuses ports "+
				"with the same number: apply it again with --server-side --force-conflicts",
				a.GetKind().Kind, a.GetName(), port, has[port], want[port]))
		}
	}
	return nil
}

// appliedManifest is what a client-side apply was given, with defaults; nil for other writes and for custom resources.
func appliedManifest(a admission.Attributes) runtime.Object {
	options, _ := a.GetOperationOptions().(*metav1.UpdateOptions)
	object, err := meta.Accessor(a.GetObject())
	if err != nil || options == nil || options.FieldManager != "kubectl-client-side-apply" {
		return nil
	}
	text := object.GetAnnotations()[core.LastAppliedConfigAnnotation]
	manifest, err := runtime.Decode(legacyscheme.Codecs.UniversalDecoder(), []byte(text))
	if err != nil {
		return nil
	}
	return manifest
}

// portsByNumber describes the ports of a Service, or of a pod template that can change.
func portsByNumber(obj runtime.Object) map[string][]string {
	ports := map[string][]string{}
	add := func(key string, protocol core.Protocol, details string) {
		ports[key] = append(ports[key], fmt.Sprintf("%s (%s)", protocol, details))
		slices.Sort(ports[key])
	}
	var pod core.PodSpec
	switch o := obj.(type) {
	case *core.Service:
		for _, p := range o.Spec.Ports {
			add(fmt.Sprint("port ", p.Port), p.Protocol, fmt.Sprintf("name %q, targetPort %s", p.Name, &p.TargetPort))
		}
	case *apps.Deployment:
		pod = o.Spec.Template.Spec
	case *apps.DaemonSet:
		pod = o.Spec.Template.Spec
	case *apps.StatefulSet:
		pod = o.Spec.Template.Spec
	case *batch.CronJob:
		pod = o.Spec.JobTemplate.Spec.Template.Spec
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, p := range c.Ports {
			key := fmt.Sprintf("port %d of the container %s", p.ContainerPort, c.Name)
			add(key, p.Protocol, fmt.Sprintf("name %q, hostPort %d", p.Name, p.HostPort))
		}
	}
	return ports
}
