package cluster

import (
	"errors"
	"io"
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// copyOf is a machine that has not started, whose disk last ran at an address.
func copyOf(t *testing.T, id *identity.Identity, last string) *Members {
	m, err := NewMembers(MembersConfig{Name: id.Name(), Key: id.GossipKey(), Dir: t.TempDir(), Log: testLog(t),
		Links: startPort(t, id, PortConfig{}), Advertise: FixedAddress(netip.MustParseAddr("127.0.0.2"))})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.clones.write(addressFile, netip.MustParseAddrPort(last)); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestACloneIsToldFromAMove(t *testing.T) {
	id := identitytest.New(t, "a")
	original, other := start(t, id, false), start(t, identitytest.Join(t, id, "b"), false)
	clone := copyOf(t, id, original.known.API)
	poll.Until(t, time.Minute, "the clone is refused", func() bool { return errors.Is(clone.CheckClone(t.Context()), ErrClone) })
	if original.stop(); !errors.Is(clone.CheckClone(t.Context()), ErrClone) {
		t.Error("it takes over while its original restarts")
	}
	for name, last := range map[string]string{"nobody": original.known.API, "another peer": other.known.API} {
		if err := copyOf(t, id, last).CheckClone(t.Context()); err != nil {
			t.Errorf("with %s at the old address: %v", name, err)
		}
	}
}

func TestWhichOfTwoMachinesGoesOn(t *testing.T) {
	id := identitytest.New(t, "a")
	for name, tt := range map[string]struct {
		theirs        claim
		yields, named int
	}{
		"this very process":                {claim{Started: 1, Applied: 6}, 0, 0},
		"a later one":                      {claim{Applied: 5}, 0, 1},
		"one that has long run apart":      {claim{Applied: 4, Uptime: math.MaxInt64}, 0, 1},
		"the one that the cluster follows": {claim{Applied: 6}, 1, 0},
	} {
		m := copyOf(t, id, "127.0.0.2:1")
		m.started, m.cfg.Applied = time.Unix(0, 1), func() uint64 { return 5 }
		m.clones.answer(io.Discard, netip.MustParseAddr("127.0.0.3"), tt.theirs)
		if len(m.clones.beaten) != tt.yields || len(m.Clones()) != tt.named {
			t.Errorf("%s: it yields %d times, and names %v", name, len(m.clones.beaten), m.Clones())
		}
	}
}

func TestWhichOfTwoGoesOn(t *testing.T) {
	for why, pair := range map[string][2]claim{
		"a clone of a sole voter has booted without its cable": {{Company: time.Hour, Uptime: time.Hour, Applied: 5}, {Uptime: time.Minute, Applied: 9}},
		"the original has restarted meanwhile":                 {{Company: time.Minute, Uptime: time.Minute}, {Uptime: time.Hour}},
		"both boot together":                                   {{Uptime: time.Second, Applied: 9}, {Uptime: 3 * time.Second, Applied: 5}},
	} {
		if !pair[0].beats(pair[1]) || pair[1].beats(pair[0]) {
			t.Errorf("%s: the wrong one goes on", why)
		}
	}
}
