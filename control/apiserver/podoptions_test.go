package apiserver_test

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// TestPodOptions: the annotation is validated, is fixed once a pod exists, and obeys the namespace's Pod Security level.
func TestPodOptions(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	ctx, create := t.Context(), metav1.CreateOptions{}
	for name, level := range map[string]string{"safe": "baseline", "open": "privileged"} {
		meta := metav1.ObjectMeta{Name: name, Labels: map[string]string{"pod-security.kubernetes.io/enforce": level}}
		if _, err := p.admin.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: meta}, create); err != nil {
			t.Fatal(err)
		}
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
		if _, err := p.admin.CoreV1().ServiceAccounts(name).Create(ctx, account, create); err != nil {
			t.Fatal(err)
		}
	}
	heard := &warnings{}
	cfg := p.ClientConfig("admin", "system:masters")
	cfg.WarningHandler = heard
	api := client(t, cfg)
	pods := api.CoreV1().Pods("safe")
	with := func(fields string) *corev1.Pod {
		pod := aPod("web")
		pod.Spec.Containers[0].Name, pod.Spec.RestartPolicy = "a", corev1.RestartPolicyNever
		pod.Annotations = map[string]string{podoptions.Annotation: `{"containers":{"a":{` + fields + `}}}`}
		return pod
	}
	job := func(pod *corev1.Pod) error {
		template := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: pod.Annotations}, Spec: pod.Spec}
		_, err := api.BatchV1().Jobs("safe").Create(ctx,
			&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "job"}, Spec: batchv1.JobSpec{Template: template}}, create)
		return err
	}
	want := func(what string, err error, is func(error) bool, words string) {
		t.Helper()
		if !is(err) || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v, want %q", what, err, words)
		}
	}
	const device = `"devices":[{"path":"/dev/dri"}]`

	_, err := pods.Create(ctx, with(`"innit":true`), create)
	want("an unknown field", err, apierrors.IsInvalid, "innit")
	want("in a template", job(with(`"umask":"9"`)), apierrors.IsInvalid, "spec.template.metadata.annotations")
	_, err = pods.Create(ctx, with(device), create)
	want("a device under baseline", err, apierrors.IsForbidden, "containers[a].devices")
	if err := job(with(device)); err != nil || !strings.Contains(strings.Join(heard.texts, ""), "would violate PodSecurity") {
		t.Errorf("a template with a device: %v, warnings %q", err, heard.texts)
	}
	if _, err := api.CoreV1().Pods("open").Create(ctx, with(device), create); err != nil {
		t.Errorf("a device where it is allowed: %v", err)
	}
	if _, err := pods.Create(ctx, with(`"docker":true,"init":true`), create); err != nil {
		t.Fatal(err)
	}
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "db"}}
	set.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "db"}}
	set.Spec.Template.Labels, set.Spec.Template.Spec.Containers = set.Spec.Selector.MatchLabels, with("").Spec.Containers
	set.Spec.Template.Annotations = map[string]string{podoptions.Annotation: `{"volumes":{"data":{"fromImage":{"a":"/d"}}}}`}
	claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	set.Spec.VolumeClaimTemplates = append(set.Spec.VolumeClaimTemplates, claim)
	if _, err := api.AppsV1().StatefulSets("safe").Create(ctx, set, create); err != nil {
		t.Errorf("options for the volume of a claim template: %v", err)
	}

	for _, subresource := range [][]string{nil, {"status"}} {
		for _, value := range []string{`"{}"`, `null`} {
			patch := `{"metadata":{"annotations":{"` + podoptions.Annotation + `":` + value + `}}}`
			_, err := pods.Patch(ctx, "web", types.MergePatchType, []byte(patch), metav1.PatchOptions{}, subresource...)
			want(patch, err, apierrors.IsInvalid, "cannot be changed")
		}
	}
	binding := &corev1.Binding{ObjectMeta: with(device).ObjectMeta, Target: corev1.ObjectReference{Kind: "Node", Name: "n"}}
	want("by a binding", pods.Bind(ctx, binding, create), apierrors.IsInvalid, "a binding cannot")
	label := []byte(`{"metadata":{"labels":{"a":"b"}}}`)
	if _, err := pods.Patch(ctx, "web", types.MergePatchType, label, metav1.PatchOptions{}); err != nil {
		t.Errorf("another change: %v", err)
	}
}
