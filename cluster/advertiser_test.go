package cluster

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// addressedMachine has addresses, and the routes to their networks.
type addressedMachine struct {
	sockets.Stack
	addresses []sockets.Address
	fallback  netip.Addr // the source of the default route; zero without one
}

// set reads "DEVICE=ADDRESS/BITS ...". A * marks the address with the default route.
func (m *addressedMachine) set(text string) {
	m.addresses, m.fallback = nil, netip.Addr{}
	links := map[string]int{"eth0": 2, "wlan0": 3, "docker0": 4, "tailscale0": 5, "usb0": 6}
	for _, field := range strings.Fields(text) {
		field, isDefault := strings.CutSuffix(field, "*")
		device, address, _ := strings.Cut(field, "=")
		prefix := netip.MustParsePrefix(address)
		m.addresses = append(m.addresses, sockets.Address{Prefix: prefix, Link: links[device]})
		if isDefault {
			m.fallback = prefix.Addr()
		}
	}
}

func (m *addressedMachine) Addresses() ([]sockets.Address, error) { return m.addresses, nil }

func (m *addressedMachine) Dial(_ context.Context, _ net.Dialer, _, address string) (net.Conn, error) {
	for _, a := range m.addresses {
		if a.Contains(netip.MustParseAddrPort(address).Addr()) {
			return routedConn{from: a.Addr()}, nil
		}
	}
	if !m.fallback.IsValid() {
		return nil, syscall.ENETUNREACH
	}
	return routedConn{from: m.fallback}, nil
}

type routedConn struct {
	net.Conn
	from netip.Addr
}

func (c routedConn) LocalAddr() net.Addr { return &net.UDPAddr{IP: c.from.AsSlice()} }
func (routedConn) Close() error          { return nil }

func TestWhichAddressIsAdvertised(t *testing.T) {
	const cable, docker, neighbour = "eth0=10.0.0.5/24* ", "docker0=172.17.0.1/16 ", "10.0.0.6:7946"
	type step struct{ machine, want string }
	for name, c := range map[string]struct {
		preferred, peer string
		steps           []step
	}{
		"a pulled cable": {"10.0.0.5", neighbour, []step{
			{cable + docker, "10.0.0.5"}, {docker, "172.17.0.1"}, {cable + docker, "10.0.0.5"}}},
		"a pulled cable, alone": {"10.0.0.5", "", []step{
			{cable + docker, "10.0.0.5"}, {docker, "172.17.0.1"}, {cable + docker, "10.0.0.5"}}},
		"a pulled cable and a new lease, alone": {"10.0.0.5", "", []step{
			{docker + "usb0=10.0.0.5/24*", "10.0.0.5"}, {docker, "172.17.0.1"}, {docker + "usb0=10.0.0.9/24*", "10.0.0.9"}}},
		"a pulled cable and an exit node": {"10.0.0.5", neighbour, []step{
			{cable, "10.0.0.5"}, {"tailscale0=100.64.0.1/32*", "100.64.0.1"},
			{"eth0=10.0.0.5/24 tailscale0=100.64.0.1/32*", "10.0.0.5"}}},
		"Docker is up before the router": {"172.17.0.1", neighbour, []step{
			{docker, "172.17.0.1"}, {cable + docker, "10.0.0.5"}}},
		"Wi-Fi on the same LAN stays": {"10.0.0.5", neighbour, []step{
			{cable + "wlan0=10.0.0.7/24", "10.0.0.5"}, {"wlan0=10.0.0.7/24", "10.0.0.7"}, {cable + "wlan0=10.0.0.7/24", "10.0.0.7"}}},
		"a VPN that starts changes nothing": {"10.0.0.5", "10.9.0.6:7946", []step{
			{cable, "10.0.0.5"}, {"eth0=10.0.0.9/24*", "10.0.0.9"}, {"eth0=10.0.0.9/24 tailscale0=100.64.0.1/32*", "10.0.0.9"}}},
	} {
		t.Run(name, func(t *testing.T) {
			var peers []netip.AddrPort
			if c.peer != "" {
				peers = append(peers, netip.MustParseAddrPort(c.peer))
			}
			machine := &addressedMachine{}
			advertise := Devices{Sockets: machine}.Advertiser(netip.MustParseAddr(c.preferred), netip.MustParseAddr("10.0.0.5"))
			var current netip.Addr
			for _, s := range c.steps {
				machine.set(s.machine)
				for range 2 { // asking again changes nothing
					var err error
					if current, err = advertise(current, peers); err != nil || current.String() != s.want {
						t.Fatalf("with %s it is %s, %v; want %s", s.machine, current, err, s.want)
					}
				}
			}
		})
	}
}

func TestTheAddressIsCheckedAgainstThePeers(t *testing.T) {
	const lan, modem, public = "eth0=10.0.0.5/24 ", "usb0=192.168.8.100/24* ", "usb0=203.0.113.5/24* "
	type step struct{ machine, peers, want string }
	for name, c := range map[string]struct {
		joined string
		steps  []step
	}{
		"a modem is up before the LAN": {"10.0.0.5", []step{
			{modem, "10.0.0.6", "192.168.8.100"}, {modem + lan, "10.0.0.6", "10.0.0.5"}}},
		"a modem with a public address": {"10.0.0.5", []step{
			{public, "10.0.0.6", "203.0.113.5"}, {public + lan, "10.0.0.6 198.51.100.1", "10.0.0.5"}}},
		"the LAN has been renumbered since the join": {"10.5.0.5", []step{
			{modem, "10.0.0.6", "192.168.8.100"}, {modem + lan, "10.0.0.6", "10.0.0.5"}}},
		"another peer's modem has the same network": {"10.0.0.5", []step{
			{modem, "192.168.8.101 10.0.0.7", "192.168.8.100"}, {modem + lan, "192.168.8.101 10.0.0.7", "10.0.0.5"}}},
		"all peers advertise their modems": {"10.0.0.5", []step{
			{modem, "10.0.0.6", "192.168.8.100"}, {modem + lan, "100.70.0.6", "10.0.0.5"}}},
		"the first peer gets a neighbour": {"192.168.8.100", []step{
			{modem + lan, "", "192.168.8.100"}, {modem + lan, "10.0.0.6", "10.0.0.5"}}},
		"the peers are behind the LAN's router": {"10.0.0.5", []step{
			{modem, "10.9.0.6", "192.168.8.100"}, {modem + "eth0=10.0.0.9/24*", "10.9.0.6", "10.0.0.9"}}},
		"a peer that alternates between two LANs is not chased": {"10.0.0.5", []step{
			{modem + lan, "192.168.8.7", "192.168.8.100"}, {modem + lan, "10.0.0.6", "10.0.0.5"},
			{modem + lan, "192.168.8.7", "10.0.0.5"}}},
		"IPv6 is up before DHCP": {"10.0.0.5", []step{
			{"eth0=fd77::5/64*", "10.0.0.6", "fd77::5"}, {"eth0=fd77::5/64* " + lan, "[fd77::6]", "10.0.0.5"}}},
		"a server with remote peers gets a neighbour": {"203.0.113.5", []step{
			{public + lan, "198.51.100.1", "203.0.113.5"}, {public + lan, "198.51.100.1 10.0.0.6", "203.0.113.5"}}},
	} {
		t.Run(name, func(t *testing.T) {
			machine := &addressedMachine{}
			machine.set(c.steps[0].machine)
			devices := Devices{Sockets: machine, Own: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}}
			advertise := devices.Advertiser(machine.fallback, netip.MustParseAddr(c.joined))
			var current netip.Addr
			for _, s := range c.steps {
				machine.set(s.machine)
				var peers []netip.AddrPort
				for peer := range strings.FieldsSeq(s.peers) {
					peers = append(peers, netip.MustParseAddrPort(peer+":7946"))
				}
				for range 2 { // asking again changes nothing
					var err error
					if current, err = advertise(current, peers); err != nil || current.String() != s.want {
						t.Fatalf("with %s and the peers %s it is %s, %v; want %s", s.machine, s.peers, current, err, s.want)
					}
				}
			}
		})
	}
}
