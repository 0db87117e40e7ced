package volume

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestDataOfAScaledDownStatefulSetIsKept(t *testing.T) {
	for name, kept := range map[string]bool{"data-db-1": true, "db-1-scratch": false} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
			Name: name, OwnerReferences: []metav1.OwnerReference{{Kind: "Pod", Name: "db-1", Controller: new(true)}},
		}}
		if ephemeralClaim(claim) == kept {
			t.Errorf("claim %s: want kept to be %t", name, kept)
		}
	}
}
