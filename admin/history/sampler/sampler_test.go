package sampler

import (
	"log/slog"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/volume"
)

// meter is a store whose volumes hold 5 bytes.
type meter struct{ volume.Store }

func (meter) Used(string) (int64, error) { return 5, nil }

func TestOnlyVolumesWithFilesHereAreSampled(t *testing.T) {
	pvs := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for name, at := range map[string]string{"here": "h1", "elsewhere": "h2", "unmade": "h1"} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
		claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
		pv, err := volume.Provision(claim, volume.Classes()[0], at, nil)
		if err != nil {
			t.Fatal(err)
		}
		if pv.Status.Phase = corev1.VolumeBound; name != "unmade" {
			pv.Annotations[volume.MadeAnnotation] = at
		}
		if err := pvs.Add(pv); err != nil {
			t.Fatal(err)
		}
	}
	var store volume.Store
	s := New(Config{
		Self: "h1", DataDir: t.TempDir(), Volumes: corelisters.NewPersistentVolumeLister(pvs),
		Store: func(*corev1.PersistentVolume) (volume.Store, bool) { return store, false },
		Log:   slog.New(slog.DiscardHandler),
	})
	if got := s.volumes(); len(got) > 0 {
		t.Errorf("before the store is open: %+v", got)
	}
	store = meter{}
	got := s.volumes()
	if len(got) != 1 || got[0].Claim != "here" || got[0].Capacity != 1<<30 {
		t.Fatalf("%+v", got)
	}
	if used, err := got[0].Used(); used != 5 || err != nil {
		t.Error(used, err)
	}
}
