package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/batch"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/control/apiserver/annotations"
)

// annotationWarningsName tells who writes an annotation or a label under rookery.io that it does not exist, has no
// effect where it is, or has an invalid value. It refuses nothing: a manifest may be written for a later version.
const annotationWarningsName = "AnnotationWarnings"

type annotationWarnings struct {
	*admission.Handler
	check annotations.Check
}

// Validate implements admission.ValidationInterface.
func (p annotationWarnings) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetSubresource() != "" || isController(a.GetUserInfo()) || isCopy(a.GetObject()) {
		return nil
	}
	before := map[string]annotations.Metadata{}
	for _, m := range metadataIn(a.GetKind().Kind, a.GetOldObject()) {
		before[m.Path] = m
	}
	for _, m := range metadataIn(a.GetKind().Kind, a.GetObject()) {
		for _, text := range annotations.Warnings(m, before[m.Path], p.check) {
			warning.AddWarning(ctx, "", text)
		}
	}
	return nil
}

// isController is true for the cluster's own components. They copy what a user wrote elsewhere, and was warned of
// there; their warnings would only fill the log.
func isController(u user.Info) bool {
	if u == nil {
		return false
	}
	if namespace, _, err := serviceaccount.SplitUsername(u.GetName()); err == nil {
		return namespace == metav1.NamespaceSystem
	}
	return strings.HasPrefix(u.GetName(), "system:")
}

// isCopy is true for objects that have the annotations of their workload, whoever writes them: a restore does, too.
func isCopy(obj runtime.Object) bool {
	switch o := obj.(type) {
	case *apps.ReplicaSet:
		return metav1.HasAnnotation(o.ObjectMeta, "deployment.kubernetes.io/revision")
	case *apps.ControllerRevision:
		return true
	}
	return false
}

// metadataIn is the metadata of an object of a kind and that of its templates; none for nil.
func metadataIn(kind string, obj runtime.Object) []annotations.Metadata {
	own, err := meta.Accessor(obj)
	if err != nil { // there is no object, or it is one without metadata
		return nil
	}
	t := templates{owner: kind}
	switch o := obj.(type) {
	case *core.Pod:
		t.ephemeralClaims("spec", &o.Spec)
	case *core.ReplicationController:
		t.pod("spec.template", o.Spec.Template)
	case *apps.Deployment:
		t.pod("spec.template", &o.Spec.Template)
	case *apps.ReplicaSet:
		t.pod("spec.template", &o.Spec.Template)
	case *apps.DaemonSet:
		t.pod("spec.template", &o.Spec.Template)
	case *apps.StatefulSet:
		t.pod("spec.template", &o.Spec.Template)
		for i := range o.Spec.VolumeClaimTemplates {
			path := fmt.Sprintf("spec.volumeClaimTemplates[%d]", i)
			t.add("PersistentVolumeClaim", path, &o.Spec.VolumeClaimTemplates[i].ObjectMeta)
		}
	case *batch.Job:
		t.pod("spec.template", &o.Spec.Template)
	case *batch.CronJob:
		t.add("Job", "spec.jobTemplate", &o.Spec.JobTemplate.ObjectMeta)
		t.pod("spec.jobTemplate.spec.template", &o.Spec.JobTemplate.Spec.Template)
	}
	first := annotations.Metadata{Kind: kind, Path: "metadata", Annotations: own.GetAnnotations(), Labels: own.GetLabels()}
	return slices.Insert(t.all, 0, first)
}

// templates collects the metadata of the templates in one object.
type templates struct {
	owner string
	all   []annotations.Metadata
}

func (t *templates) add(kind, path string, m *metav1.ObjectMeta) {
	t.all = append(t.all, annotations.Metadata{
		Kind: kind, Owner: t.owner, Path: path + ".metadata", Annotations: m.Annotations, Labels: m.Labels,
	})
}

func (t *templates) pod(path string, template *core.PodTemplateSpec) {
	if template != nil {
		t.add("Pod", path, &template.ObjectMeta)
		t.ephemeralClaims(path+".spec", &template.Spec)
	}
}

func (t *templates) ephemeralClaims(path string, spec *core.PodSpec) {
	for i := range spec.Volumes {
		if e := spec.Volumes[i].Ephemeral; e != nil && e.VolumeClaimTemplate != nil {
			at := fmt.Sprintf("%s.volumes[%d].ephemeral.volumeClaimTemplate", path, i)
			t.add("PersistentVolumeClaim", at, &e.VolumeClaimTemplate.ObjectMeta)
		}
	}
}
