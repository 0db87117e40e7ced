package volume

import (
	"encoding/json"
	"slices"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestSynchronousCopiesAreStoredUnderTheirOwnKey(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{}
	pv, err := Provision(claim, Classes()[2], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	r := RecordOf(pv, claim)
	r.Synchronous = r.Synchrony
	r = r.Promoted(lifecycle.Promotion{Epoch: lifecycle.Epoch{Number: 1, Primary: "h1"}, Copies: []string{"h2"}, InSync: []string{"h2"}})
	if err := WriteRecord(pv, r); err != nil {
		t.Fatal(err)
	}
	if r := RecordOf(pv, nil); r.Synchrony != lifecycle.Synchronous || !slices.Equal(r.InSync, []string{"h2"}) || !slices.Equal(r.Mirrors, r.InSync) {
		t.Errorf("it is read back as %+v", r)
	}
	var earlier struct{ InSync []string }
	if err := json.Unmarshal([]byte(pv.Annotations[StateAnnotation]), &earlier); err != nil || len(earlier.InSync) > 0 {
		t.Errorf("inSync has %v, %v", earlier, err)
	}
}
