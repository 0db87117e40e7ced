package reload

import (
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pod uses the ConfigMaps "env" and "file", and the Secret "key".
func pod() *corev1.PodTemplateSpec {
	named := func(name string) corev1.LocalObjectReference { return corev1.LocalObjectReference{Name: name} }
	return &corev1.PodTemplateSpec{Spec: corev1.PodSpec{
		Volumes: []corev1.Volume{{VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
			Sources: []corev1.VolumeProjection{{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: named("file")}}},
		}}}},
		InitContainers: []corev1.Container{{
			EnvFrom: []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: named("env")}}},
		}},
		Containers: []corev1.Container{{Env: []corev1.EnvVar{
			{Name: "PLAIN"}, {ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: named("key")}}},
		}}},
	}}
}

func objects(hash string, revision int64) []Object {
	all := []Object{
		{Kind: ConfigMap, Name: "env"}, {Kind: ConfigMap, Name: "file", Matches: true}, {Kind: ConfigMap, Name: "other", Matches: true},
		{Kind: Secret, Name: "key"}, {Kind: Secret, Name: "tls-a"}, {Kind: Secret, Name: "tls-b", Ignored: true},
	}
	for i := range all {
		all[i].Hash, all[i].Revision = hash, revision
	}
	return all
}

func TestAnnotations(t *testing.T) {
	type annotations = map[string]string
	for _, tt := range []struct {
		workload, template annotations
		want, wrong        string
	}{
		{},
		{workload: annotations{autoAnnotation: "true"}, want: "configmap/env configmap/file secret/key"},
		{template: annotations{autoAnnotation: "true"}, want: "configmap/env configmap/file secret/key"},
		{workload: annotations{autoAnnotation: "false"}, template: annotations{autoAnnotation: "true"}},
		{workload: annotations{"secret." + autoAnnotation: "true"}, want: "secret/key"},
		{workload: annotations{searchAnnotation: "true"}, want: "configmap/file"},
		{workload: annotations{"configmap." + domain + "/reload": "other, env"}, want: "configmap/env configmap/other"},
		{workload: annotations{"secret." + domain + "/reload": "tls-.*"}, want: "secret/tls-a"},
		{workload: annotations{"secret." + domain + "/reload": "(,key"}, want: "secret/key", wrong: "regular expression"},
		{workload: annotations{autoAnnotation: "true", "configmaps.exclude." + domain + "/reload": "env,file"}, want: "secret/key"},
		{workload: annotations{searchAnnotation: "true", pauseAnnotation: "soon"}, want: "configmap/file", wrong: "duration"},
	} {
		template := pod()
		template.Annotations = tt.template
		rules, err := Parse(tt.workload, template)
		if (err != nil) != (tt.wrong != "") || err != nil && !strings.Contains(err.Error(), tt.wrong) {
			t.Errorf("%v: error %v, want %q", tt.workload, err, tt.wrong)
		}
		first, changed := Decide(rules, objects("a", 1), nil, 0)
		if len(changed) > 0 {
			t.Errorf("%v: restarted when first seen, for %v", tt.workload, changed)
		}
		if _, changed = Decide(rules, objects("b", 2), first, 0); strings.Join(changed, " ") != tt.want {
			t.Errorf("%v %v: restarted for %v, want %q", tt.workload, tt.template, changed, tt.want)
		}
	}
}

func TestBaseline(t *testing.T) {
	rules, err := Parse(map[string]string{"secret." + autoAnnotation: "true", pauseAnnotation: "5m"}, pod())
	if err != nil || rules.Delay != 5*time.Minute || rules.Need(ConfigMap) || !rules.Need(Secret) {
		t.Fatalf("%+v, %v", rules, err)
	}
	was := Baseline{"secret/key": "a"}
	for _, tt := range []struct {
		name      string
		objects   []Object
		restarted int64
		hash      string
		restart   bool
	}{
		{"only its metadata has changed", objects("a", 9), 0, "a", false},
		{"a change stays due until the restart", objects("b", 9), 0, "a", true},
		{"the template has changed before", objects("b", 9), 8, "a", true},
		{"the template has changed since", objects("b", 9), 10, "b", false},
		{"a deleted one is remembered", nil, 0, "a", false},
	} {
		next, changed := Decide(rules, tt.objects, was, tt.restarted)
		if !maps.Equal(next, Baseline{"secret/key": tt.hash}) || (len(changed) > 0) != tt.restart {
			t.Errorf("%s: %v, restart for %v", tt.name, next, changed)
		}
	}
}

func TestHashIsOfTheData(t *testing.T) {
	hash := func(meta metav1.ObjectMeta, data map[string]string) string {
		o, _ := Summarize(&corev1.ConfigMap{ObjectMeta: meta, Data: data})
		return o.Hash
	}
	plain := hash(metav1.ObjectMeta{}, map[string]string{"a": "1", "b": "2"})
	if plain != hash(metav1.ObjectMeta{ResourceVersion: "7", Labels: map[string]string{"x": "y"}}, map[string]string{"b": "2", "a": "1"}) {
		t.Error("metadata counts")
	}
	if plain == hash(metav1.ObjectMeta{}, map[string]string{"a": "1b 1 2"}) {
		t.Error("one value can stand for two")
	}
}

func TestIsReloader(t *testing.T) {
	for image, want := range map[string]bool{
		"ghcr.io/stakater/reloader:v1.4.0": true, "mirror:5000/stakater/reloader@sha256:1a": true, "stakater/reloader": true,
		"quay.io/prometheus-operator/prometheus-config-reloader:v1": false, "example/reloader:1": false,
	} {
		if is, _ := IsReloader(&corev1.PodSpec{Containers: []corev1.Container{{Image: image}}}); is != want {
			t.Errorf("%s: %v", image, is)
		}
	}
}
