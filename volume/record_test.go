package volume

import (
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// A version without epochs moves a volume between two writes of this one.
func TestRecordAmongVersions(t *testing.T) {
	pv, err := Provision(&v1.PersistentVolumeClaim{}, Classes()[0], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	pv.Annotations[MadeAnnotation], pv.Annotations[CopiesAnnotation] = "true", "h2"
	r := RecordOf(pv, nil)
	if r.Primary() != "h1" || !r.Unwatched || len(r.InSync) != 1 {
		t.Errorf("of an earlier version: %+v", r)
	}
	r = r.Promoted(lifecycle.Promotion{Epoch: lifecycle.Epoch{Number: 2, Primary: "h2", From: lifecycle.Position{Epoch: 1, Snapshot: "b"}}, Copies: []string{"h1"}})
	if err := WriteRecord(pv, r); err != nil || Home(pv) != "h2" || pv.Annotations[FromAnnotation] != "b" || Copies(pv)[0] != "h1" {
		t.Errorf("an earlier version reads %v, %v", pv.Annotations, err)
	}
	if r = RecordOf(pv, nil); r.Epoch().Number != 2 || r.Unwatched || len(r.InSync) != 0 {
		t.Errorf("as it was written: %+v", r)
	}
	Move(pv, "h1", "d", true)
	r = RecordOf(pv, nil)
	if e := r.Epoch(); e.Number != 3 || e.Primary != "h1" || !r.Unwatched || r.Descends(lifecycle.Position{Epoch: 2, Snapshot: "e"}) {
		t.Errorf("after an earlier version has moved it: %+v", r)
	}
	pv.Annotations[StateAnnotation] = `{"history":[]`
	if r = RecordOf(pv, nil); r.Primary() != "h1" || !r.Unwatched {
		t.Errorf("with a damaged annotation: %+v", r)
	}
}

func TestAnnotationsOfClaims(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		key, value, wrong string
		lag, keep         time.Duration
	}{
		{MaxLagAnnotation, "5m", "", 5 * time.Minute, day},
		{MaxLagAnnotation, "10s", "30s at least", 0, day},
		{MaxLagAnnotation, "60", "such as 90s", 0, day},
		{KeepDeletedAnnotation, " 7d\n", "", 0, 7 * day},
		{KeepDeletedAnnotation, "0", "", 0, 0},
		{KeepDeletedAnnotation, "-1h", "such as", 0, day},
		{KeepDeletedAnnotation, "", "such as", 0, day},
		{KeepDeletedAnnotation, "9999999d", "such as", 0, day},
		{PreferredPoolAnnotation, "big", "", 0, day},
		{PreferredPoolAnnotation, "/mnt/Big", "not the name of a pool", 0, day},
		{FailoverAnnotation, "Wait", "write wait", 0, day},
	} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{c.key: c.value}}}
		pv, err := Provision(claim, Classes()[0], "h1", nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := RecordOf(pv, claim), CheckClaim(claim)
		if r.MaxLag != c.lag || r.KeepDeleted != c.keep || (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s=%q: lag %s, kept for %s, %v", c.key, c.value, r.MaxLag, r.KeepDeleted, err)
		}
	}
}

// h2 may have kept a much older state, and counts as in sync until h1 has looked.
func TestKeptDataDoesNotFailOverBeforeItsPrimaryHasLooked(t *testing.T) {
	found := Found{Name: "data", Peer: "h1", Snapshot: "b", Size: 1}
	claim, err := found.Claim("default", "data")
	if err != nil {
		t.Fatal(err)
	}
	pv := found.Volume(claim, nil)
	pv.Annotations[CopiesAnnotation] = "h2"
	r := RecordOf(pv, claim)
	if e := r.Epoch(); !r.Unwatched || e.Number != 1 || e.Primary != "h1" || e.From.Snapshot != "b" {
		t.Errorf("it begins as %+v", r)
	}
	peers := map[string]lifecycle.Peer{"h1": {Dead: true}, "h2": {Alive: true}, "h3": {Alive: true}}
	if actions := lifecycle.Lead(&lifecycle.View{Records: []lifecycle.Record{r}, Peers: peers}); len(actions) > 0 {
		t.Errorf("the leader does %+v", actions)
	}
}
