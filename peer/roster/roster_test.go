package roster

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// plain is a Raft that h1 leads, and a port without kept connections.
type plain struct{}

func (plain) Progress() uint64           { return 100 }
func (plain) Hidden(string) (bool, bool) { return false, true }
func (plain) Linked(string) bool         { return false }
func (plain) Status() raftstore.Status {
	return raftstore.Status{Leader: "h1", Voters: []string{"h1", "h2", "w"}, Nonvoters: []string{"h3"}}
}

// newRoster is h1's: h2 lives behind a router, h3 is dead, w is a witness, and a stranger has no record.
func newRoster() *Roster {
	var records clustertest.Records
	for i, name := range []string{"h1", "h2", "h3", "w"} {
		records = append(records, cluster.Peer{
			Name: name, Witness: name == "w", Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Port: 6443,
			PodCIDR: netip.MustParsePrefix(fmt.Sprintf("10.42.%d.0/24", i)),
		})
	}
	alive := cluster.StateAlive
	return New(Config{
		Self: "h1", Settings: identity.DefaultSettings(), Records: records, Raft: plain{}, Port: plain{},
		Gossip: clustertest.Gossip{
			{Name: "h1", Self: true, State: alive}, {Name: "h2", State: alive, Hidden: true, Index: 90, RTT: time.Millisecond},
			{Name: "h3", State: cluster.StateDead, RTT: time.Millisecond},
			{Name: "w", State: alive, Witness: true}, {Name: "stranger", State: alive},
		},
		Meeting:   func(string) cluster.Meeting { return cluster.Meeting{} },
		Alive:     func(name string) bool { return name != "h3" },
		Addresses: func(string) []netip.Addr { return nil },
	})
}

func TestWhatControllersSee(t *testing.T) {
	at := func(s string) []netip.AddrPort { return []netip.AddrPort{netip.MustParseAddrPort(s)} }
	want := map[string]controller.Member{
		"h1": {Liveness: controller.Alive, Addresses: at("10.0.0.1:6443")},
		"h2": {Liveness: controller.Alive},
		"h3": {Liveness: controller.Dead, Addresses: at("10.0.0.3:6443"), Replica: true},
		"w":  {Liveness: controller.Alive, Addresses: at("10.0.0.4:6443"), Witness: true},
	}
	if got := newRoster().Snapshot(); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestListsOfPeers(t *testing.T) {
	ro := newRoster()
	var roles, announcers []string
	for _, info := range ro.Info() {
		roles = append(roles, info.Role)
	}
	for _, a := range ro.Announcers() {
		announcers = append(announcers, a.Name)
	}
	for what, tt := range map[string]struct{ got, want []string }{
		"roles":      {roles, []string{adminapi.Leader, adminapi.Voter, adminapi.Replica, adminapi.Voter}},
		"announcers": {announcers, []string{"h1", "h2"}},
		"living":     {ro.Living(), []string{"h2", "stranger"}},
		"known":      {ro.Known(), []string{"h2", "h3", "stranger"}},
	} {
		if !slices.Equal(tt.got, tt.want) {
			t.Errorf("%s: %q, want %q", what, tt.got, tt.want)
		}
	}
	if h2 := ro.Others([]string{"h2"})["h2"]; h2.Behind != 10 || !h2.Silent {
		t.Errorf("%+v", h2)
	}
}

func TestADeadPeerHasNoRoundTrip(t *testing.T) {
	if all := newRoster().Info(); all[1].RoundTrip != time.Millisecond || all[2].RoundTrip != 0 {
		t.Errorf("h2: %v, h3: %v", all[1].RoundTrip, all[2].RoundTrip)
	}
}

func TestStateOf(t *testing.T) {
	for _, tt := range []struct {
		name            string
		state           cluster.State
		joined, started time.Duration
		want            string
	}{
		{"met", cluster.StateAlive, time.Hour, time.Hour, adminapi.Alive},
		{"met, and gone", cluster.StateDead, time.Hour, time.Hour, adminapi.Dead},
		{"it has just joined", cluster.StateUnknown, time.Second, time.Hour, adminapi.Joining},
		{"this daemon has just started", cluster.StateUnknown, time.Hour, time.Second, adminapi.Joining},
		{"it did not come back after a power failure that all had", cluster.StateUnknown, time.Hour, time.Minute, adminapi.Dead},
		{"it joined by a clock that is ahead", cluster.StateUnknown, -time.Hour, time.Minute, adminapi.Joining},
	} {
		if got := stateOf(tt.state, tt.joined, tt.started); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
