package announce

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/network/nft/nfttest"
)

func TestNextClaim(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.5")
	waits := func(rank sitewire.Rank, term uint32) sitewire.Claim {
		return sitewire.Claim{Address: addr, Rank: rank, Term: term}
	}
	holds := func(rank sitewire.Rank, term uint32) sitewire.Claim {
		return sitewire.Claim{Address: addr, Rank: rank, Term: term, Held: true}
	}
	const ready, drained, stopping = sitewire.Ready, sitewire.Reluctant, sitewire.Stopping
	var none sitewire.Claim
	for name, c := range map[string]struct {
		own, other, want sitewire.Claim
		minority, unsure bool
	}{
		"the first holder asks the LAN":      {own: waits(ready, 0), want: holds(ready, 1), unsure: true},
		"the holder has died":                {own: waits(ready, 3), want: holds(ready, 4)},
		"an island asks the LAN":             {own: waits(ready, 3), want: holds(ready, 0), minority: true, unsure: true},
		"a newcomer asks the LAN":            {own: waits(ready, 0), other: waits(drained, 3), want: holds(ready, 4), unsure: true},
		"a holder on an island goes on":      {own: holds(ready, 3), want: holds(ready, 3), minority: true},
		"a peer that returns leaves it":      {own: waits(ready, 0), other: holds(ready, 3), want: waits(ready, 3)},
		"a holder keeps it":                  {own: holds(ready, 3), other: waits(ready, 3), want: holds(ready, 3)},
		"a holder that returns lets go":      {own: holds(ready, 3), other: holds(ready, 4), want: waits(ready, 4)},
		"an island that returns lets go":     {own: holds(ready, 0), other: holds(ready, 1), want: waits(ready, 1)},
		"a stop waits for the successor":     {own: holds(stopping, 3), other: waits(ready, 3), want: holds(stopping, 3)},
		"the successor takes it":             {own: waits(ready, 3), other: holds(stopping, 3), want: holds(ready, 4)},
		"and then the stop lets go":          {own: holds(stopping, 3), other: holds(ready, 4), want: waits(stopping, 4)},
		"a drained peer is better than none": {own: waits(drained, 3), other: holds(stopping, 3), want: holds(drained, 4)},
		"a drained peer leaves it to others": {own: waits(drained, 3), other: waits(ready, 3), want: waits(drained, 3)},
	} {
		for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} { // whichever the hash prefers
			others := map[string]sitewire.Claim{}
			if c.other != none {
				others[names[1]] = c.other
			}
			if got, unsure := nextClaim(names[0], c.own, others, !c.minority); got != c.want || unsure != c.unsure {
				t.Errorf("%s: %+v, unsure %t; want %+v, %t", name, got, unsure, c.want, c.unsure)
			}
		}
	}
	for _, equal := range []sitewire.Claim{waits(ready, 3), holds(ready, 3)} {
		a, _ := nextClaim("a", equal, map[string]sitewire.Claim{"b": equal}, true)
		b, _ := nextClaim("b", equal, map[string]sitewire.Claim{"a": equal}, true)
		if a.Held == b.Held {
			t.Errorf("of two with %+v, one is to hold it: %+v, %+v", equal, a, b)
		}
	}
}

func TestCheckVacant(t *testing.T) {
	nfttest.Namespace(t)
	must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "lan0"}, PeerName: "lan1"}))
	var other netlink.Link
	for name, texts := range map[string][]string{
		"lan0": {"192.0.2.1/24", "fd77::1/64"}, "lan1": {"192.0.2.10/32", "fd77::10/128"},
	} {
		link, err := netlink.LinkByName(name)
		must(t, err)
		must(t, netlink.LinkSetUp(link))
		for _, text := range texts {
			p := netip.MustParsePrefix(text)
			network := &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
			must(t, netlink.AddrAdd(link, &netlink.Addr{IPNet: network, Flags: unix.IFA_F_NODAD}))
		}
		if name == "lan1" {
			other = link
		}
	}
	mac := other.Attrs().HardwareAddr.String()
	for text, want := range map[string]string{
		"192.0.2.5": "", "192.0.2.10": mac, "fd77::10": mac,
		"192.0.2.0": "whole network", "192.0.2.255": "whole network", "198.51.100.5": ErrNoLAN.Error(),
	} {
		err := CheckVacant(t.Context(), netip.MustParseAddr(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	must(t, netlink.LinkSetDown(other))
	if err := CheckVacant(t.Context(), netip.MustParseAddr("192.0.2.5")); !errors.Is(err, ErrNoLAN) {
		t.Errorf("without a carrier: %v", err)
	}
}
