package announce

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/network/nft/nfttest"
)

// cable returns the sockets at both ends of a LAN. The first end has the address 192.0.2.1/24.
func cable(t *testing.T) (here, there *devices) {
	nfttest.Namespace(t)
	must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "lan0"}, PeerName: "lan1"}))
	end := func(name string) *devices {
		link, err := netlink.LinkByName(name)
		must(t, err)
		must(t, netlink.LinkSetUp(link))
		sockets, err := open(link, nil, []knftables.Family{knftables.IPv4Family})
		must(t, err)
		t.Cleanup(func() { must(t, sockets.close()) })
		return sockets
	}
	here, there = end("lan0"), end("lan1")
	must(t, netlink.AddrAdd(here.main, &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(192, 0, 2, 1), Mask: net.CIDRMask(24, 32)}}))
	return here, there
}

func TestProbesFindAnAddressThatNobodyAnswersFor(t *testing.T) {
	here, there := cable(t)
	held, dead := netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("192.0.2.11")
	for at := range there.responders {
		go there.answer(at, func(addr netip.Addr) bool { return addr == held })
	}
	a := &Announcer{cfg: Config{Log: slog.New(slog.DiscardHandler)}}
	a.mine.Store(&map[netip.Addr]bool{})
	const want = "{[192.0.2.0/24] [] [{192.0.2.10 h2 true} {192.0.2.11 h3 false}] []}"
	for deadline := time.Now().Add(time.Minute); ; {
		a.watch(here, map[netip.Addr]string{held: "h2", dead: "h3", netip.MustParseAddr("198.51.100.1"): "h2"})
		a.probe(t.Context(), here)
		if got := fmt.Sprint(*a.Report()); got == want {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

func TestAFailoverIsNoSilence(t *testing.T) {
	a, addr := &Announcer{}, netip.MustParseAddr("192.0.2.10")
	a.mine.Store(&map[netip.Addr]bool{})
	for round, holder := range []string{"h2", "h3", "h2", "h2"} {
		a.reach.set(nil, map[netip.Addr]string{addr: holder})
		a.reach.note(a.reach.watching(), nil)
		if got := a.Report().Probes; (len(got) > 0) != (round == 3) {
			t.Errorf("after round %d: %v", round, got)
		}
	}
}

func TestAnotherMACOrDeviceIsNoticed(t *testing.T) {
	here, there := cable(t)
	own, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.1")
	if here.replaced(own) || here.replaced(other) {
		t.Error("nothing has changed yet")
	}
	must(t, netlink.AddrAdd(there.main, &netlink.Addr{IPNet: &net.IPNet{IP: other.AsSlice(), Mask: net.CIDRMask(24, 32)}}))
	must(t, netlink.LinkSetHardwareAddr(here.main, net.HardwareAddr{2, 0, 0, 0, 0, 7}))
	if !here.replaced(own) || !here.replaced(other) {
		t.Error("the old sockets are kept")
	}
}

func TestARadioIsPromiscuousWhileItHoldsAnAddress(t *testing.T) {
	here, _ := cable(t)
	index, one := here.main.Attrs().Index, []netip.Addr{netip.MustParseAddr("192.0.2.10")}
	expect := func(addrs []netip.Addr, want int) {
		t.Helper()
		must(t, here.listen(addrs))
		link, err := netlink.LinkByIndex(index)
		must(t, err)
		if got := link.Attrs().Promisc; got != want {
			t.Errorf("on medium %d with %v: promiscuity %d, want %d", here.medium(), addrs, got, want)
		}
	}
	expect(one, 0)
	here.radios[index] = &radio{device: index}
	expect(one, 1)
	expect(one, 1)
	expect(nil, 0)
}

func TestWiredPeersComeFirst(t *testing.T) {
	peers := []Peer{
		{Name: "cable", Medium: sitewire.Wired}, {Name: "old"},
		{Name: "pi", Medium: sitewire.Wireless}, {Name: "laptop", Medium: sitewire.Wireless},
	}
	for candidates, want := range map[string]string{
		"cable pi laptop": "cable", "pi laptop": "pi laptop", "cable pi old": "cable pi old", "": "",
	} {
		if got := strings.Join(preferWired(strings.Fields(candidates), peers), " "); got != want {
			t.Errorf("of %q: %q, want %q", candidates, got, want)
		}
	}
	pi := sitewire.Claim{Rank: sitewire.Ready.On(sitewire.Wireless), Held: true, Term: 1}
	for rank, want := range map[sitewire.Rank]string{sitewire.Ready: "cable", sitewire.Reluctant: "pi"} {
		claims := map[string]sitewire.Claim{"pi": pi, "cable": {Rank: rank.On(sitewire.Wired)}}
		if got := holder(netip.MustParseAddr("192.0.2.10"), claims); got != want {
			t.Errorf("beside a wired peer of rank %d, %s holds the site's address", rank, got)
		}
	}
}
