package volume

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestAVolumeWithoutASizeLimitStaysSoWhenItIsRestored(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{}
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse("1Gi")}
	SetUnlimited(&claim.ObjectMeta, true)
	pv, err := Provision(claim, Classes()[0], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	record := RecordOf(pv, claim)
	found := Found{Name: record.Name, Peer: "h1", Manifest: record.Manifest, Size: 1 << 30}
	again, err := found.Claim("app", "data")
	if err != nil {
		t.Fatal(err)
	}
	if restored := Size(found.Volume(again, nil)); record.Size != 0 || restored != 0 {
		t.Errorf("its limit is %d, and %d after a restore", record.Size, restored)
	}
	if SetUnlimited(&pv.ObjectMeta, false); Size(pv) != 1<<30 {
		t.Errorf("without the annotation its limit is %d", Size(pv))
	}
}
