package volume_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestProvision(t *testing.T) {
	block := v1.PersistentVolumeBlock
	for _, tt := range []struct {
		name   string
		change func(*v1.PersistentVolumeClaim, *storagev1.StorageClass)
		want   string // of the error; empty: none
	}{
		{"as it comes", func(*v1.PersistentVolumeClaim, *storagev1.StorageClass) {}, ""},
		{"a class without parameters", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) { s.Parameters = nil }, ""},
		{"an unknown parameter", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) { s.Parameters["speed"] = "1" }, `the parameter "speed", which volumes of the kind local do not support`},
		{"a time too short", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) {
			s.Parameters = map[string]string{"kind": "replicated", "every": "1s"}
		}, `copied every "1s": write a duration such as 5m, 10s at least`},
		{"a time", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) {
			s.Parameters = map[string]string{"kind": "replicated", "every": "1m", "copies": "2"}
		}, ""},
		{"a time for local volumes", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) { s.Parameters["every"] = "1m" }, `the parameter "every", which volumes of the kind local do not support`},
		{"an unknown kind", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) { s.Parameters["kind"] = "cloud" }, `the kind "cloud"`},
		{"mount options", func(_ *v1.PersistentVolumeClaim, s *storagev1.StorageClass) { s.MountOptions = []string{"noatime"} }, "has mountOptions (noatime)"},
		{"a block device", func(c *v1.PersistentVolumeClaim, _ *storagev1.StorageClass) { c.Spec.VolumeMode = &block }, "use Filesystem"},
		{"a selector", func(c *v1.PersistentVolumeClaim, _ *storagev1.StorageClass) {
			c.Spec.Selector = &metav1.LabelSelector{}
		}, "selector"},
	} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "u-1"}}
		claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse("3Gi")}
		class := volume.Classes()[1]
		tt.change(claim, class)
		pv, err := volume.Provision(claim, class, "h2", nil)
		switch {
		case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		case tt.want == "" && (err != nil || volume.Home(pv) != "h2" || volume.Name(pv) != "pvc-u-1" || volume.Size(pv) != 3<<30 || pv.Spec.ClaimRef.UID != "u-1"):
			t.Errorf("%s: %+v, %v", tt.name, pv, err)
		}
	}
	if other := new(v1.PersistentVolume); volume.Home(other) != "" || volume.Name(other) != "" {
		t.Error("a volume of nobody is ours")
	}
}

// A volume begins with another one where that is, and is not smaller.
func TestProvisionFrom(t *testing.T) {
	handle := "pvc-u-1"
	content := &snapshotv1.VolumeSnapshotContent{
		ObjectMeta: metav1.ObjectMeta{Name: volume.ContentPrefix + "u-2", Annotations: map[string]string{volume.HomeAnnotation: "h2", volume.CopiesAnnotation: "h3", volume.WantedAnnotation: "2", volume.SizeAnnotation: "3221225472"}},
		Spec:       snapshotv1.VolumeSnapshotContentSpec{Driver: volume.Driver, DeletionPolicy: "Delete", Source: snapshotv1.VolumeSnapshotContentSource{VolumeHandle: &handle}},
	}
	kept := volume.OfContent(content)
	if source, _ := volume.Source(kept); source != handle || volume.Home(kept) != "h2" || volume.Wanted(kept) != 2 || volume.Size(kept) != 3<<30 {
		t.Errorf("the volume of a snapshot is %+v", kept)
	}
	for _, tt := range []struct {
		name, class, size string
		origin            *volume.Origin
		source, want      string // its annotation, or the error
	}{
		{"a snapshot", "replicated", "3Gi", &volume.Origin{What: "VolumeSnapshot monday", Volume: kept, Snapshot: "ID"}, volume.ContentPrefix + "u-2/ID", ""},
		{"a volume", "replicated", "4Gi", &volume.Origin{What: "PersistentVolumeClaim data", Volume: kept}, volume.ContentPrefix + "u-2", ""},
		{"too small", "replicated", "2Gi", &volume.Origin{What: "VolumeSnapshot monday", Volume: kept}, "", "VolumeSnapshot monday needs a volume of 3Gi, and the claim requests only 2Gi"},
		{"another kind", "local", "3Gi", &volume.Origin{What: "VolumeSnapshot monday", Volume: kept}, "", "use the class replicated"},
	} {
		claim, classes := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{UID: "u-3"}}, volume.Classes()
		claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse(tt.size)}
		class := classes[slices.IndexFunc(classes, func(c *storagev1.StorageClass) bool { return c.Name == tt.class })]
		pv, err := volume.Provision(claim, class, "h2", tt.origin)
		switch {
		case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		case tt.want == "" && (err != nil || pv.Annotations[volume.SourceAnnotation] != tt.source || !slices.Equal(volume.Copies(pv), []string{"h3"})):
			t.Errorf("%s: %+v, %v", tt.name, pv, err)
		}
	}
	for _, name := range []string{handle, "snap"} {
		content.Spec.Source = snapshotv1.VolumeSnapshotContentSource{SnapshotHandle: &name}
		if pv := volume.OfContent(content); pv != nil {
			t.Errorf("a snapshot has the name of a volume: %+v", pv)
		}
	}
}

func TestAClassWithoutKindIsReplicated(t *testing.T) {
	for _, parameters := range []map[string]string{nil, {"copies": "2"}} {
		class := &storagev1.StorageClass{Provisioner: volume.Driver, Parameters: parameters}
		pv, err := volume.Provision(&v1.PersistentVolumeClaim{}, class, "h1", nil)
		if err != nil || volume.Kind(pv) != volume.KindReplicated || class.Parameters["kind"] != "" {
			t.Errorf("parameters %v: got %+v, %v", parameters, pv, err)
		}
	}
}

func TestARestoredVolumeKeepsItsKind(t *testing.T) {
	for _, class := range volume.Classes() {
		old, err := volume.Provision(&v1.PersistentVolumeClaim{}, class, "h1", nil)
		if err != nil {
			t.Fatal(err)
		}
		pv, err := volume.Provision(&v1.PersistentVolumeClaim{}, volume.ClassOf(old), "h1", nil)
		if err != nil || !reflect.DeepEqual(pv, old) {
			t.Errorf("class %s: got %+v, %v; want %+v", class.Name, pv, err, old)
		}
	}
}
