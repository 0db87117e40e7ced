package status

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestStrain(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	torn := &raftstore.DamagedError{Path: "raft.db", Cause: errors.New("torn")}
	for _, tt := range []struct {
		strain Strain
		behind uint64
		want   string
	}{
		{strain: Strain{Mended: []string{"ca.crt"}}, want: "ca.crt was damaged, and was restored"},
		{strain: Strain{Mended: []string{"ca.crt"}, Running: 25 * time.Hour}},
		{strain: Strain{Repair: &raftstore.Repair{Damage: torn, Fetched: true}}, want: "(torn), and the state was fetched"},
		{strain: Strain{Repair: &raftstore.Repair{Damage: torn}}, want: "may be missing"},
		{strain: Strain{Refusals: Refusals{Requests: 3, Delayed: 7, Last: now, User: "a\nb", From: "there"}}, want: `delayed 7 requests, and refused 3 requests and 0 events, the last from "a\nb" at there`},
		{strain: Strain{Refusals: Refusals{Requests: 3, Last: now.Add(-time.Hour)}}},
		{behind: 100},
		{behind: 5000, want: "peer b is 5000 log entries behind"},
	} {
		f := Facts{Now: now, Strain: tt.strain, Others: map[string]Other{"b": {Behind: tt.behind}},
			Status: adminapi.Status{Quorum: true, Peers: []adminapi.PeerInfo{{Name: "b"}}}}
		got := slices.Concat(f.damage(), f.load(), f.lagging())
		if len(got) != min(1, len(tt.want)) || len(got) > 0 && !strings.Contains(got[0].What, tt.want) {
			t.Errorf("it says %v, want %q", got, tt.want)
		}
	}
}
