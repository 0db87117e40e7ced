package claims

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestAClaimGetsNoVolumeByNamingIt(t *testing.T) {
	found := volume.Found{Name: "pv", Peer: "h1"}
	owner, err := found.Claim("bank", "db")
	if err != nil {
		t.Fatal(err)
	}
	owner.UID = "first"
	elsewhere, successor := owner.DeepCopy(), owner.DeepCopy()
	elsewhere.Namespace, successor.UID = "shop", "second"
	for _, claim := range []*v1.PersistentVolumeClaim{owner, elsewhere, successor} {
		api := fake.NewSimpleClientset(claim, found.Volume(owner, nil))
		_, refused := Volume(t.Context(), api, claim.Namespace, "db")
		group, err := GroupOf(t.Context(), api, claim.Namespace, "db")
		if own := claim == owner; err != nil || (refused == nil) != own || (len(group.Volumes) == 1) != own {
			t.Errorf("%s %s: %v, and the group %v (%v)", claim.Namespace, claim.UID, refused, group.Volumes, err)
		}
	}
}
