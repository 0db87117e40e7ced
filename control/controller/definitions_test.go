package controller

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/control/controller/gatewayapi"
	"github.com/rundigitalplatform/rookery/control/controller/snapshotapi"
)

// TestDefinitionsAreSmall: every peer has them in memory, whether anybody uses them or not.
func TestDefinitionsAreSmall(t *testing.T) {
	snapshots, err1 := snapshotapi.Definitions()
	gateways, err2 := gatewayapi.Definitions()
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	size := 0
	for _, crd := range slices.Concat(snapshots, gateways) {
		for _, v := range crd.Spec.Versions {
			undescribe(v.Schema.OpenAPIV3Schema)
		}
		data, err := json.Marshal(crd)
		if err != nil {
			t.Fatal(err)
		}
		size += len(data)
	}
	if t.Logf("%d KiB", size>>10); size > 120<<10 {
		t.Errorf("they are %d KiB", size>>10)
	}
}
