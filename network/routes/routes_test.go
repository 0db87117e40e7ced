package routes

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// A peer that dies keeps its routes for a while, and gets them back at once.
func TestDepartures(t *testing.T) {
	d, at := departures{}, time.Unix(1000, 0)
	for i, step := range []struct {
		alive, had bool
		after      time.Duration
		want       bool
		leaving    int
	}{
		{false, false, 0, false, 0}, // was never met
		{true, false, 0, true, 0},
		{true, true, 0, true, 0},
		{false, true, 0, true, 1},
		{false, true, routeLinger - 1, true, 1},
		{true, true, 0, true, 0}, // it was a mistake
		{false, true, time.Hour, true, 1},
		{false, true, routeLinger, false, 0},
		{false, false, time.Hour, false, 0},
		{true, false, 0, true, 0},
	} {
		at = at.Add(step.after)
		if got := d.routed("h2", step.alive, step.had, at); got != step.want || len(d) != step.leaving {
			t.Errorf("step %d: routes: %v, want %v; %v are leaving", i, got, step.want, d)
		}
	}
}

// machine is the network and the liveness of a peer.
type machine struct {
	mu      sync.Mutex
	peers   []overlay.Peer
	refuses error
	dead    bool // h2 is
	changed chan struct{}
}

func (*machine) SetAddress(context.Context, netip.Addr) error { return nil }
func (*machine) Use(context.Context, string) error            { return nil }
func (m *machine) Subscribe() <-chan struct{}                 { return m.changed }
func (*machine) Wake()                                        {}

func (m *machine) Alive(string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.dead
}

func (m *machine) SetPeers(_ context.Context, peers []overlay.Peer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers = peers
	return m.refuses
}

func (m *machine) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func TestServicesReachAPeerOnlyWhileItHasRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{changed: make(chan struct{}, 1), refuses: errors.New("the kernel refuses")}
		moved := netip.MustParseAddr("10.0.0.22")
		k := New(Config{
			Self: "h1", Settings: identity.DefaultSettings(), Network: m, Liveness: m, Store: raftstore.NewMemory(),
			Records: clustertest.Records{
				{Name: "h1"}, {Name: "w", Witness: true},
				{Name: "h2", PodCIDR: netip.MustParsePrefix("10.42.1.0/24"), WireGuardKey: wgtypes.Key{1}.String()},
			},
			Member:   clustertest.Gossip{{Name: "h2", Address: moved}}.Member,
			Hidden:   func(string) (bool, bool) { return false, true },
			Meeting:  func(string) cluster.Meeting { return cluster.Meeting{} },
			Underlay: netip.IPv6Loopback, Log: slog.New(slog.DiscardHandler),
		})
		expect := func(when string, routed, reached bool, unrouted string) {
			t.Helper()
			synctest.Wait()
			if k.Reached("h2") != reached || k.Unrouted() != unrouted {
				t.Errorf("%s: reached %v, unrouted %q", when, k.Reached("h2"), k.Unrouted())
			}
			m.with(func() {
				if len(m.peers) != 1 || m.peers[0].Endpoint != moved || m.peers[0].Alive != routed {
					t.Errorf("%s: %+v", when, m.peers)
				}
			})
		}
		go k.Run(t.Context())
		expect("at first", true, true, "the kernel refuses")
		m.with(func() { m.refuses = nil })
		time.Sleep(routesAgain)
		expect("after another try", true, true, "")
		m.with(func() { m.dead = true })
		m.changed <- struct{}{}
		expect("at its death", true, false, "")
		time.Sleep(routeLinger)
		expect("a while later", false, false, "")
		m.with(func() { m.dead = false })
		expect("back, without routes", false, false, "")
		m.changed <- struct{}{}
		expect("back", true, true, "")
	})
}
