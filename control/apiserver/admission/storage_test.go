package admission

import (
	"errors"
	"strings"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/storage"
)

func TestStorageWarnings(t *testing.T) {
	claim := func(size string) *core.PersistentVolumeClaim {
		c := &core.PersistentVolumeClaim{}
		c.Spec.Resources.Requests = core.ResourceList{core.ResourceStorage: resource.MustParse(size)}
		return c
	}
	plugin := storageWarnings{classProblem: func(c *storagev1.StorageClass) error {
		if c.Parameters["copies"] == "3" {
			return errors.New("too many copies")
		}
		return nil
	}}
	for obj, want := range map[runtime.Object]string{
		claim("10Gi"): "",
		claim("10"):   "is 10 bytes",
		&apps.StatefulSet{Spec: apps.StatefulSetSpec{VolumeClaimTemplates: []core.PersistentVolumeClaim{*claim("5")}}}: "Templates[0]",
		&storage.StorageClass{}: "",
		&storage.CSIDriver{}:    "use the StorageClass replicated",
		&storage.StorageClass{Parameters: map[string]string{"copies": "3"}}: "too many copies",
	} {
		var said warned
		a := admission.NewAttributesRecord(obj, nil, schema.GroupVersionKind{}, "", "a", schema.GroupVersionResource{}, "",
			admission.Create, nil, false, nil)
		if err := plugin.Validate(warning.WithWarningRecorder(t.Context(), &said), a, nil); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(said, "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%T: warned %q, want %q", obj, got, want)
		}
	}
}
