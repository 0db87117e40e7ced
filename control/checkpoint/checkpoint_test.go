package checkpoint

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	fakedynamic "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/volume"
)

// The API drops a field that the schema lacks.
func TestSchemaHasAllFields(t *testing.T) {
	var crd definitionsv1.CustomResourceDefinition
	if err := yaml.UnmarshalStrict([]byte(Definition), &crd); err != nil {
		t.Fatal(err)
	}
	var compare func(path string, of reflect.Type, schema definitionsv1.JSONSchemaProps)
	compare = func(path string, of reflect.Type, schema definitionsv1.JSONSchemaProps) {
		switch {
		case of.Kind() == reflect.Pointer:
			compare(path, of.Elem(), schema)
		case schema.Type == "":
			t.Errorf("the schema lacks %s", path)
		case of.Kind() == reflect.Slice:
			compare(path, of.Elem(), *schema.Items.Schema)
		case of.Kind() == reflect.Struct && of != reflect.TypeFor[metav1.Time]() && schema.XPreserveUnknownFields == nil:
			for i := range of.NumField() {
				if name, _, _ := strings.Cut(of.Field(i).Tag.Get("json"), ","); name != "-" {
					compare(path+"."+name, of.Field(i).Type, schema.Properties[name])
				}
			}
		}
	}
	top := crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties
	compare("spec", reflect.TypeFor[Spec](), top["spec"])
	compare("status", reflect.TypeFor[Status](), top["status"])
}

func mounting(claims ...string) (spec corev1.PodSpec) {
	for _, name := range claims {
		source := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}
		spec.Volumes = append(spec.Volumes, corev1.Volume{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: source}})
	}
	return spec
}

func ownedPod(kind, owner string, claims ...string) *corev1.Pod {
	return &corev1.Pod{Spec: mounting(claims...), ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: owner + "-x", Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "abc"},
		OwnerReferences: []metav1.OwnerReference{{Kind: kind, Name: owner, Controller: new(true)}},
	}}
}

func TestClaims(t *testing.T) {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "shop", Name: name} }
	web, db := &appsv1.Deployment{ObjectMeta: named("web")}, &appsv1.StatefulSet{ObjectMeta: named("db")}
	web.Spec.Template.Spec = mounting("uploads", "unbound")
	db.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: named("data")}}
	api := fake.NewSimpleClientset(web, db, ownedPod("ReplicaSet", "web-abc", "dropped"), ownedPod("Job", "other", "others"),
		&corev1.PersistentVolumeClaim{ObjectMeta: named("unbound")})
	for _, name := range []string{"uploads", "dropped", "others", "data-db-0", "data-db-7", "data-db-old-0"} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: named(name), Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name}}
		if err := api.Tracker().Add(claim); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Claims(t.Context(), api, "shop", []Workload{
		{Kind: "Deployment", Name: "web"}, {Kind: "StatefulSet", Name: "db"}, {Kind: "Job", Name: "not-yet"},
	})
	if want := []string{"data-db-0", "data-db-7", "dropped", "uploads"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
}

// A workload that does not exist yet covers the claims that it will mount, unless they are local or another has opted out.
func TestClaimsOfANewWorkload(t *testing.T) {
	out := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: "out", Annotations: map[string]string{OptOutAnnotation: "off"},
	}}
	out.Spec.Template.Spec = mounting("large")
	out.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "out"}}
	objects := []runtime.Object{out}
	for name, kind := range map[string]string{"data": "replicated", "large": "replicated", "cache": "local"} {
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{
			Driver: volume.Driver, VolumeHandle: name, VolumeAttributes: map[string]string{"kind": kind},
		}
		objects = append(objects, pv, &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name},
		})
	}
	c := ClientOf(fake.NewSimpleClientset(objects...), fakedynamic.NewSimpleDynamicClientWithCustomListKinds(
		runtime.NewScheme(), map[schema.GroupVersionResource]string{Resource(): "CheckpointList"}))
	of := []Workload{{"shop", "Deployment", "renamed", ""}, {"shop", "Deployment", "out", ""}}
	for mounted, want := range map[string]string{"cache data large": "cache data", "cache large": ""} {
		spec, err := c.specOf(t.Context(), "shop", of, strings.Fields(mounted))
		if got := strings.Join(spec.Claims, " "); err != nil || got != want {
			t.Errorf("of %s it covers %q, want %q: %v", mounted, got, want, err)
		}
	}
}

func TestStops(t *testing.T) {
	cp := &Checkpoint{
		Spec:   Spec{Workloads: []Workload{{Kind: "Deployment", Name: "web"}, {Kind: "CronJob", Name: "mail"}}},
		Status: Status{Volumes: []Volume{{Claim: "data"}}, Outcome: Observed{Jobs: []string{"migrate"}}},
	}
	for pod, want := range map[*corev1.Pod]bool{
		ownedPod("ReplicaSet", "web-abc"): true, ownedPod("ReplicaSet", "web-2-abc"): false,
		ownedPod("Job", "mail-29970000"): true, ownedPod("Job", "mail-2"): false, ownedPod("Job", "migrate"): true,
		ownedPod("DaemonSet", "reader", "data"): true, ownedPod("StatefulSet", "web", "cache"): false,
	} {
		if cp.Stops(pod) != want {
			t.Errorf("for pod %s it is not %t", pod.Name, want)
		}
	}
}
