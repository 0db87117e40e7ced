package kubestore

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

func TestEncodingLeavesFormattedQuantitiesAlone(t *testing.T) {
	for text, obj := range map[string]interface {
		runtime.Object
		Size() int
	}{
		`spec: {volumes: [{emptyDir: {sizeLimit: 64Mi}}], overhead: {memory: 64Mi}}`:             &corev1.Pod{},
		`spec: {containers: [{env: [{valueFrom: {resourceFieldRef: {divisor: 64Mi}}}]}]}`:        &corev1.Pod{},
		`spec: {devices: [{capacity: {memory: {value: 64Mi, requestPolicy: {default: 64Mi}}}}]}`: &resourcev1.ResourceSlice{},
	} {
		if err := yaml.UnmarshalStrict([]byte(text), obj); err != nil {
			t.Fatal(err)
		}
		raw := obj.DeepCopyObject()
		formatQuantities(reflect.ValueOf(obj))
		formatted := obj.DeepCopyObject()
		if obj.Size(); !reflect.DeepEqual(obj, formatted) || reflect.DeepEqual(obj, raw) {
			t.Errorf("encoding has changed %s, or there was nothing to format", text)
		}
	}
}
