package survey

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// withVolume is a survey whose cache has one volume.
func withVolume(t *testing.T, pv *v1.PersistentVolume) Survey {
	s, cached := (&disks{}).survey(), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := cached.Add(pv); err != nil {
		t.Fatal(err)
	}
	s.PVs = corelisters.NewPersistentVolumeLister(cached)
	return s
}

func replicated(primary, copyOn string) *v1.PersistentVolume {
	pv := &v1.PersistentVolume{}
	pv.Name, pv.Annotations = "pvc-1", map[string]string{volume.HomeAnnotation: primary, volume.CopiesAnnotation: copyOn}
	pv.Spec.CSI = &v1.CSIPersistentVolumeSource{Driver: volume.Driver, VolumeHandle: pv.Name}
	return pv
}

func TestAPeerThatWasAwayNamesThePrimaryOfNow(t *testing.T) {
	s := withVolume(t, replicated("h1", "h2"))
	s.Latest = func(context.Context) ([]*v1.PersistentVolume, error) {
		return []*v1.PersistentVolume{replicated("h2", "h1")}, nil
	}
	if all, err := s.Volumes(t.Context()); err != nil || len(all) != 1 || all[0].Peer != "h2" {
		t.Errorf("%+v, %v", all, err)
	}
}

// lagging peers say that the copy on h2 is a second old. h3 says nothing.
type lagging struct{ Copier }

func (lagging) Inventory(ctx context.Context, peer string, _ bool) (copies.Inventory, error) {
	if peer == "h3" {
		<-ctx.Done()
		return copies.Inventory{}, ctx.Err()
	}
	var held copies.Data
	held.Head = lifecycle.Position{Epoch: 1, Snapshot: "a"}
	return copies.Inventory{
		Data: map[string]copies.Data{"pvc-1": held}, Lags: map[string]map[string]time.Duration{"pvc-1": {"h2": time.Second}},
	}, nil
}

// Who waits for a copy of their last write, and then pulls the plug, relies on this.
func TestASlowPeerDoesNotMakeACopyLookNewer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, want := withVolume(t, replicated("h1", "h2")), time.Now().Add(-time.Second)
		s.Copier = lagging{s.Copier}
		all, err := s.Volumes(t.Context())
		if err != nil || len(all) != 1 || len(all[0].Copies) != 1 {
			t.Fatalf("%+v, %v", all, err)
		}
		if at := all[0].Copies[0].At; at == nil || !at.Equal(want) {
			t.Errorf("the copy is of %v, want %v", at, want)
		}
	})
}

func TestOnlyACopyInSyncIsSynchronous(t *testing.T) {
	pv := replicated("h1", "")
	pv.Spec.CSI.VolumeAttributes = map[string]string{"kind": volume.KindReplicated}
	r := lifecycle.Record{Made: true, Copies: []string{"h2", "h4"}, State: lifecycle.State{
		History: []lifecycle.Epoch{{Number: 1, Primary: "h1"}}, InSync: []string{"h2"}, Synchronous: lifecycle.Strict,
	}}
	if err := volume.WriteRecord(pv, r); err != nil {
		t.Fatal(err)
	}
	all, err := withVolume(t, pv).Volumes(t.Context())
	if err != nil || len(all) != 1 || len(all[0].Copies) != 2 {
		t.Fatalf("%+v, %v", all, err)
	}
	if v := all[0]; v.Synchronous != "strict" || !v.Copies[0].Synchronous || v.Copies[1].Synchronous {
		t.Errorf("%+v", v)
	}
}
