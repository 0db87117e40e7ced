package admission

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/core"
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"
	"k8s.io/kubernetes/plugin/pkg/admission/security/podsecurity"

	"github.com/rundigitalplatform/rookery/api/hostpath"
)

// allowTimeZone is an admission.DecoratorFunc. It hides [hostpath.TimeZoneVolumes] from Kubernetes' PodSecurity, which
// refuses every hostPath: many Compose files mount /etc/localtime, and that gives a pod no power over its machine.
func allowTimeZone(plugin admission.Interface, name string) admission.Interface {
	if name != podsecurity.PluginName {
		return plugin
	}
	return podSecurity{plugin.(admission.ValidationInterface)}
}

type podSecurity struct{ admission.ValidationInterface }

// Validate implements admission.ValidationInterface.
func (p podSecurity) Validate(ctx context.Context, a admission.Attributes, o admission.ObjectInterfaces) error {
	object, err := withoutTimeZone(a.GetObject())
	if err != nil {
		return err
	}
	return p.ValidationInterface.Validate(ctx, withObject{a, object}, o)
}

type withObject struct {
	admission.Attributes
	object runtime.Object
}

func (w withObject) GetObject() runtime.Object { return w.object }

// withoutTimeZone returns an object, or a copy whose pod lacks those volumes.
func withoutTimeZone(object runtime.Object) (runtime.Object, error) {
	template, _ := podTemplateIn(object)
	if template == nil || !slices.ContainsFunc(template.Spec.Volumes, func(v core.Volume) bool { return v.HostPath != nil }) {
		return object, nil
	}
	var spec corev1.PodSpec
	if err := corev1conversion.Convert_core_PodSpec_To_v1_PodSpec(&template.Spec, &spec, nil); err != nil {
		return nil, fmt.Errorf("convert the pod's spec: %w", err)
	}
	allowed, object := hostpath.TimeZoneVolumes(template.Annotations, &spec), object.DeepCopyObject()
	template, _ = podTemplateIn(object)
	volumes := &template.Spec.Volumes
	if pod, is := object.(*core.Pod); is { // its template is no part of it
		volumes = &pod.Spec.Volumes
	}
	*volumes = slices.DeleteFunc(*volumes, func(v core.Volume) bool { return slices.Contains(allowed, v.Name) })
	return object, nil
}
