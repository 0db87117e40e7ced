package main

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func TestPrintVolumes(t *testing.T) {
	now := time.Unix(1000, 0)
	before := now.Add(-7 * time.Second)
	var out strings.Builder
	err := printVolumes(&out, []admin.Volume{
		{Name: "pvc-1", Claim: "shop/db", Kind: "replicated", Bytes: 5 << 30, Peer: "h1", Copies: []admin.VolumeCopy{{Peer: "h2", At: &before}, {Peer: "h3"}}},
		{Name: "pvc-2", Kind: "local", Bytes: 100 << 20, Peer: "h2"},
		{Name: "pvc-3", Kind: "replicated", Bytes: 1 << 30, Peer: "h2", Copies: []admin.VolumeCopy{{Peer: "h4", At: &before, Away: true}}},
	}, now)
	want := `CLAIM     VOLUME   KIND         SIZE    PEER   COPIES
shop/db   pvc-1    replicated   5Gi     h1     h2: 7s old, h3: not yet
-         pvc-2    local        100Mi   h2     -
-         pvc-3    replicated   1Gi     h2     h4: away
`
	if err != nil || out.String() != want {
		t.Errorf("have\n%swant\n%s%v", out.String(), want, err)
	}
}
