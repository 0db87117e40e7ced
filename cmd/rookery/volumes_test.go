package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestPrintVolumes(t *testing.T) {
	now := time.Unix(1000, 0)
	before := now.Add(-7 * time.Second)
	var out strings.Builder
	err := printVolumes(&out, []inventory.Volume{
		{Name: "pvc-1", Claim: "shop/db", Kind: "replicated", Bytes: 5 << 30, Peer: "h1", Copies: []inventory.Copy{{Peer: "h2", At: &before}, {Peer: "h3"}}},
		{Name: "pvc-2", Kind: "local", Bytes: 100 << 20, Peer: "h2"},
		{Name: "pvc-3", Kind: "replicated", Bytes: 1 << 30, Peer: "h2", Copies: []inventory.Copy{{Peer: "h4", At: &before, Away: true}}},
		{Name: "pvc-4", Kind: "replicated", Bytes: 1 << 30, Peer: "h1", Copies: []inventory.Copy{{Peer: "h2", At: &before}, {Peer: "h3"}},
			Transfers: []inventory.Transfer{{Peer: "h2", Sent: 1}, {Peer: "h3", Sent: 1 << 20, Total: 5 << 20}}},
	}, nil, now)
	want := `CLAIM     VOLUME   KIND         SIZE    PEER   COPIES
shop/db   pvc-1    replicated   5Gi     h1     h2: 7s old, h3: not yet
-         pvc-2    local        100Mi   h2     -
-         pvc-3    replicated   1Gi     h2     h4: away
-         pvc-4    replicated   1Gi     h1     h2: 7s old, h3: not yet (1MiB of about 5MiB sent)
`
	if err != nil || out.String() != want {
		t.Errorf("have\n%swant\n%s%v", out.String(), want, err)
	}
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 27, 9, 30, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"8h": "12-27 01:30:00 +01", "1d ago": "12-26 09:30:00", "now": "12-27 09:30:00", "3:00": "12-27 03:00:00",
		"23:00": "12-26 23:00:00", "yesterday": "12-26 23:59:59", "yesterday 8:00:05": "12-26 08:00:05",
		"2026-12-20T10:00:00Z": "12-20 10:00:00 +00", "2026-12-20T10:00": "12-20 10:00:00 +01",
		"today 23:00": "in the future", "2027-01-01": "in the future", "-1h": "is not a time", "27.12.": "is not a time",
	} {
		if got := fmt.Sprint(parseMoment(text, now)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestChooseVersion(t *testing.T) {
	version := func(name string, hour int64, etag string) fileops.Version {
		v := fileops.Version{Point: "snapshot/" + name, Snapshot: name, At: time.Unix(hour*3600, 0)}
		if etag != "" {
			v.File = fileops.File{Kind: fileops.Regular, ETag: etag}
		}
		return v
	}
	h := fileops.NewHistory(fileops.File{ETag: "3"},
		[]fileops.Version{version("a", 2, ""), version("b", 4, "1"), version("c", 6, "2"), version("d", 8, "3")},
		fileops.Version{Point: "kept/1d", Snapshot: "kept/1d", At: time.Unix(7*3600, 0), File: version("", 7, "2").File})
	for want, r := range map[string]restorepoint.Request{
		"snapshot/c": {}, "snapshot/b": {At: time.Unix(5*3600, 0)}, "snapshot/d": {Point: "d"},
		"did not exist": {Point: "snapshot/a"}, "that old": {At: time.Unix(1, 0)}, "with --as": {Point: "backup/b"},
		"kept/1d": {Point: "kept/1d"}, "kept/1d<nil>": {Point: "1d"}, "snapshot/c<nil>": {At: time.Unix(7*3600, 0)},
	} {
		if v, err := chooseVersion(h, r); !strings.Contains(fmt.Sprint(v.Point, err), want) {
			t.Errorf("%+v: %s, %v; want %s", r, v.Point, err, want)
		}
	}
}
