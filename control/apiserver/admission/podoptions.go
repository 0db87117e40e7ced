package admission

import (
	"cmp"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/batch"
	"k8s.io/kubernetes/pkg/apis/core"
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// podOptionsName treats the annotation [podoptions.Annotation] as a part of the pod's spec: it is validated, in
// templates too, it cannot change on a pod, and the Pod Security Standards hold for it.
const podOptionsName = "PodOptions"

// warnLabel of a Namespace has the level of the Pod Security Standards that Kubernetes' PodSecurity warns by.
const warnLabel = "pod-security.kubernetes.io/warn"

type podOptions struct {
	*admission.Handler
	namespace func(ctx context.Context, name string) (*corev1.Namespace, error)
}

// cachedNamespaces returns a lookup that asks the API only for what the informer lacks.
func cachedNamespaces(cfg Config) func(context.Context, string) (*corev1.Namespace, error) {
	cached := cfg.Informers.Core().V1().Namespaces().Lister()
	return func(ctx context.Context, name string) (*corev1.Namespace, error) {
		if ns, err := cached.Get(name); err == nil {
			return ns, nil
		}
		return cfg.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{}) // it may be new
	}
}

// Validate implements admission.ValidationInterface. A template that is stored already may be written again.
func (p podOptions) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	template, path := podTemplateIn(a.GetObject())
	if template == nil {
		return nil
	}
	path = path.Child("metadata", "annotations").Key(podoptions.Annotation)
	invalid := func(errs ...*field.Error) error {
		return apierrors.NewInvalid(a.GetKind().GroupKind(), a.GetName(), errs)
	}
	text, found := template.Annotations[podoptions.Annotation]
	old, _ := podTemplateIn(a.GetOldObject())
	_, isPod := a.GetObject().(*core.Pod)
	_, isBinding := a.GetObject().(*core.Binding)
	switch {
	case isBinding && found: // its annotations are copied to the pod
		return invalid(field.Forbidden(path, "a binding cannot change the options of a pod"))
	case isPod && old != nil: // through any subresource: a write of the status sets annotations too
		if was, had := old.Annotations[podoptions.Annotation]; was != text || had != found {
			return invalid(field.Forbidden(path, "cannot be changed on a pod: change the template, or create a new pod"))
		}
		return nil
	case !found || a.GetSubresource() != "" || apiequality.Semantic.DeepEqual(template, old):
		return nil
	}
	options, err := podoptions.Of(template.Annotations)
	if err != nil {
		return invalid(field.Invalid(path, field.OmitValueType{}, err.Error()))
	}
	var spec corev1.PodSpec
	if err := corev1conversion.Convert_core_PodSpec_To_v1_PodSpec(&template.Spec, &spec, nil); err != nil {
		return fmt.Errorf("convert the pod's spec: %w", err)
	}
	if set, is := a.GetObject().(*apps.StatefulSet); is { // its pods have a volume for each of these
		for _, claim := range set.Spec.VolumeClaimTemplates {
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{}}
			spec.Volumes = append(spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: source})
		}
	}
	if errs := options.Validate(path, &spec); len(errs) > 0 {
		return invalid(errs...)
	}
	return p.checkSecurity(ctx, a, options, isPod)
}

// checkSecurity does as Kubernetes' PodSecurity: it refuses pods, and warns of templates.
func (p podOptions) checkSecurity(ctx context.Context, a admission.Attributes, o podoptions.Options, isPod bool) error {
	if len(o.BeyondBaseline()) == 0 {
		return nil
	}
	ns, err := p.namespace(ctx, a.GetNamespace())
	if err != nil {
		return fmt.Errorf("read the Pod Security level of namespace %s: %w", a.GetNamespace(), err)
	}
	if podoptions.AllowsRawSockets(ns) {
		o = o.WithoutRawSockets()
	}
	enforced := o.CheckLevel(ns.Labels[podoptions.EnforceLabel])
	if isPod && enforced != nil {
		return admission.NewForbidden(a, fmt.Errorf("violates %w", enforced))
	}
	if err := cmp.Or(enforced, o.CheckLevel(ns.Labels[warnLabel])); err != nil && !isController(a.GetUserInfo()) {
		warning.AddWarning(ctx, "", "would violate "+err.Error())
	}
	return nil
}

// podTemplateIn returns what an object says of a pod, and the path of that; nil if it says nothing.
func podTemplateIn(obj runtime.Object) (*core.PodTemplateSpec, *field.Path) {
	var template *core.PodTemplateSpec
	switch o := obj.(type) {
	case *core.Pod:
		return &core.PodTemplateSpec{ObjectMeta: o.ObjectMeta, Spec: o.Spec}, nil
	case *core.Binding:
		return &core.PodTemplateSpec{ObjectMeta: o.ObjectMeta}, nil
	case *core.PodTemplate:
		return &o.Template, field.NewPath("template")
	case *batch.CronJob:
		return &o.Spec.JobTemplate.Spec.Template, field.NewPath("spec", "jobTemplate", "spec", "template")
	case *core.ReplicationController:
		template = o.Spec.Template
	case *apps.Deployment:
		template = &o.Spec.Template
	case *apps.ReplicaSet:
		template = &o.Spec.Template
	case *apps.DaemonSet:
		template = &o.Spec.Template
	case *apps.StatefulSet:
		template = &o.Spec.Template
	case *batch.Job:
		template = &o.Spec.Template
	default:
		return nil, nil
	}
	return template, field.NewPath("spec", "template")
}
