package status

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestClocks(t *testing.T) {
	const year = 365 * 24 * time.Hour
	now := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		name  string
		now   time.Time
		ahead []time.Duration // of the others
		want  []string
	}{
		{"alone", now, nil, nil},
		{"alone, in 1970", time.Unix(100, 0).UTC(), nil, []string{"the clock of peer a is wrong: it is 1970-01-01 there"}},
		{"all well", now, []time.Duration{time.Second, -9 * time.Second}, nil},
		{"all in 1970", time.Unix(100, 0).UTC(), []time.Duration{time.Second}, []string{"the clock of peer a is wrong: it is 1970-01-01 there"}},
		{"two peers", now, []time.Duration{-time.Minute}, []string{"the clocks of the two peers are 1m0s apart; on a it is 2027-03-01 12:00:00"}},
		{"another one is ahead", now, []time.Duration{0, 23 * year}, []string{"the clock of peer c is 23 years ahead of the others: it is 2050-02-23 12:00:00 there"}},
		{"this one is behind", time.Unix(100, 0).UTC(), []time.Duration{57 * year, 57 * year}, []string{"the clock of peer a is 57 years behind the others: it is 1970-01-01 00:01:40 there"}},
		{"two are wrong", now, []time.Duration{-time.Hour, 0, 0, 3 * 24 * time.Hour}, []string{"the clock of peer b is 1h0m0s behind", "the clock of peer e is 3 days ahead"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := Facts{Now: tt.now, Status: adminapi.Status{Peer: "a", Peers: []adminapi.PeerInfo{{Name: "a"}}}, Others: map[string]Other{}}
			for i, d := range tt.ahead {
				name := string(rune('b' + i))
				f.Status.Peers = append(f.Status.Peers, adminapi.PeerInfo{Name: name})
				f.Others[name] = Other{Timed: true, Ahead: d}
			}
			f.Status.Peers = append(f.Status.Peers, adminapi.PeerInfo{Name: "silent"})
			got := f.clocks()
			if len(got) != len(tt.want) {
				t.Fatalf("have %v\nwant %v", got, tt.want)
			}
			for i, p := range got {
				if !strings.HasPrefix(p.What, tt.want[i]) {
					t.Errorf("have %s\nwant %s", p.What, tt.want[i])
				}
			}
		})
	}
}
