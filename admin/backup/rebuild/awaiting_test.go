package rebuild

import (
	"bytes"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
)

// A volume whose files are in the backup waits for them on the first peer; others stay as they are.
func TestAwaiting(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "u"}}
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse("1Gi")}
	for _, class := range volume.Classes() {
		pv, err := volume.Provision(claim, class, "lost", nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range []string{volume.MadeAnnotation, volume.CopiesAnnotation, volume.FromAnnotation,
			volume.SourceAnnotation} {
			metav1.SetMetaDataAnnotation(&pv.ObjectMeta, a, "lost")
		}
		var data bytes.Buffer
		if err := scheme.Codecs.EncoderForVersion(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme),
			v1.SchemeGroupVersion).Encode(pv, &data); err != nil {
			t.Fatal(err)
		}
		kv := &raftstore.KV{Key: "/registry/persistentvolumes/" + pv.Name, Value: data.Bytes(), ModRevision: 7}
		for _, volumes := range [][]backup.Volume{nil, {{Name: "other"}}, {{Name: pv.Name, Lacks: "h3 is away"}}} {
			if got, err := awaiting(kv, volumes, "new"); got != kv || err != nil {
				t.Errorf("with %v it is changed, %v", volumes, err)
			}
		}
		got, err := awaiting(kv, []backup.Volume{{Name: "other"}, {Name: pv.Name}}, "new")
		if err != nil {
			t.Fatal(err)
		}
		obj, err := runtime.Decode(scheme.Codecs.UniversalDeserializer(), got.Value)
		if err != nil {
			t.Fatal(err)
		}
		now := obj.(*v1.PersistentVolume)
		if got.Key != kv.Key || got.ModRevision != 7 || volume.Home(now) != "new" ||
			now.Annotations[volume.AwaitsAnnotation] != volume.AwaitsFiles || now.Spec.ClaimRef.UID != "u" {
			t.Errorf("%s: %+v", class.Name, now)
		}
		if from, _ := volume.Source(now); now.Annotations[volume.MadeAnnotation] != "" || len(volume.Copies(now)) > 0 ||
			from != "" {
			t.Errorf("%s: it has things of lost machines: %v", class.Name, now.Annotations)
		}
		if err := volume.Place(now, "roomy"); err != nil || volume.Home(now) != "roomy" {
			t.Errorf("%s: it is on %s, %v", class.Name, volume.Home(now), err)
		}
		volume.Filling(now, time.Unix(5, 0))
		if err := volume.Place(now, "new"); (err == nil) != (volume.Kind(now) == volume.KindReplicated) {
			t.Errorf("%s: with some files it is placed again: %v", class.Name, err)
		}
		home := volume.Home(now)
		volume.Filled(now)
		if volume.Home(now) != home || home == "" || volume.Kind(now) == volume.KindLocal && now.Spec.NodeAffinity == nil {
			t.Errorf("%s: it is on %q, and was on %q", class.Name, volume.Home(now), home)
		}
		if now.Annotations[volume.AwaitsAnnotation] != "" || now.Annotations[volume.MadeAnnotation] == "" ||
			!slices.Contains(now.Finalizers, volume.FilesFinalizer) {
			t.Errorf("%s: after it was filled: %+v", class.Name, now.ObjectMeta)
		}
	}
}
