package gatewayapi

import (
	"testing"

	gw "sigs.k8s.io/gateway-api/apis/v1"
)

func TestDefinitions(t *testing.T) {
	all, err := Definitions()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 8 {
		t.Fatalf("there are %d", len(all))
	}
	for _, crd := range all {
		served := false
		for _, v := range crd.Spec.Versions {
			served = served || v.Name == gw.GroupVersion.Version && v.Served
		}
		if crd.Spec.Group != gw.GroupName || !served {
			t.Errorf("%s has no %s", crd.Name, gw.GroupVersion)
		}
	}
}
