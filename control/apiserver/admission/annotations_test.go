package admission

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/batch"
	"k8s.io/kubernetes/pkg/apis/core"
)

func TestAnnotationWarnings(t *testing.T) {
	with := func(keys ...string) (m metav1.ObjectMeta) {
		for _, key := range keys {
			metav1.SetMetaDataAnnotation(&m, key, "x")
		}
		return m
	}
	const update, controller = "rookery.io/update", "system:serviceaccount:kube-system:replicaset-controller"
	template := core.PodTemplateSpec{ObjectMeta: with(update)}
	misplaced := &apps.Deployment{Spec: apps.DeploymentSpec{Template: template}}
	claims := []core.PersistentVolumeClaim{{ObjectMeta: with("rookery.io/max-lag")}, {ObjectMeta: with("rookery.io/maxlag")}}
	cron := &batch.CronJob{}
	cron.Spec.JobTemplate.Spec.Template = template
	gateway := &unstructured.Unstructured{}
	gateway.SetAnnotations(with("rookery.io/acme").Annotations)

	for _, tt := range []struct {
		name, user, kind string
		obj, old         runtime.Object
		want             string
	}{
		{name: "in its place", kind: "Deployment", obj: &apps.Deployment{ObjectMeta: with(update)}},
		{name: "in the template", kind: "Deployment", obj: misplaced, want: "spec.template.metadata.annotations[" + update},
		{name: "added later", kind: "Deployment", obj: misplaced, old: &apps.Deployment{}, want: "the Deployment itself"},
		{name: "there before", kind: "Deployment", obj: misplaced, old: misplaced},
		{name: "by a GitOps tool", user: "system:serviceaccount:flux-system:kustomize-controller", kind: "Deployment",
			obj: misplaced, want: "the Deployment itself"},
		{name: "claim template", kind: "StatefulSet", want: "spec.volumeClaimTemplates[1].metadata",
			obj: &apps.StatefulSet{Spec: apps.StatefulSetSpec{VolumeClaimTemplates: claims}}},
		{name: "CronJob", kind: "CronJob", obj: cron, want: "spec.jobTemplate.spec.template.metadata"},
		{name: "custom resource", kind: "Gateway", obj: gateway, want: `did you mean "ingress.rookery.io/acme"?`},
		{name: "a controller's pod", user: controller, kind: "Pod", obj: &core.Pod{ObjectMeta: with(update)}},
		{name: "a provisioned volume", user: "system:rookery-controller", kind: "PersistentVolume",
			obj: &core.PersistentVolume{ObjectMeta: with("rookery.io/max-lag")}},
		{name: "a Deployment's ReplicaSet", kind: "ReplicaSet",
			obj: &apps.ReplicaSet{ObjectMeta: with(update, "deployment.kubernetes.io/revision")}},
		{name: "a ReplicaSet of its own", kind: "ReplicaSet", obj: &apps.ReplicaSet{ObjectMeta: with(update)},
			want: "annotations of a Deployment"},
	} {
		var said warned
		a := admission.NewAttributesRecord(tt.obj, tt.old, schema.GroupVersionKind{Kind: tt.kind}, "shop", "web",
			schema.GroupVersionResource{}, "", admission.Update, nil, false, &user.DefaultInfo{Name: tt.user})
		if err := (annotationWarnings{}).Validate(warning.WithWarningRecorder(t.Context(), &said), a, nil); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(said, "\n")
		if (got == "") != (tt.want == "") || len(said) > 1 || !strings.Contains(got, tt.want) {
			t.Errorf("%s: warned %q, want %q", tt.name, got, tt.want)
		}
	}
}
