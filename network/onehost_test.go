package network_test

import (
	"cmp"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/services"
)

// oneHost is what a daemon is told of the site's address and of the host that projects expect.
type oneHost struct {
	Site  services.Site
	Hosts services.Hosts
}

type told struct{ atomic.Pointer[oneHost] }

func (t *told) site() services.Site   { return cmp.Or(t.Load(), &oneHost{}).Site }
func (t *told) hosts() services.Hosts { return cmp.Or(t.Load(), &oneHost{}).Hosts }

// program greets by TCP and UDP on all addresses of the machine. As simple servers do, it leaves the source of a UDP
// answer to the kernel.
func (m *machine) program(t *testing.T, name, port string) {
	var tcp net.Listener
	var udp net.PacketConn
	if err := within("/run/netns/"+m.ns, func() (err error) {
		if tcp, err = net.Listen("tcp", ":"+port); err == nil {
			udp, err = net.ListenPacket("udp", ":"+port)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tcp.Close(); udp.Close() })
	go greet(tcp, name)
	go func() {
		for {
			_, from, err := udp.ReadFrom(make([]byte, 1500))
			if err != nil {
				return
			}
			udp.WriteTo([]byte(name+" "+hostOf(from)+"\n"), from)
		}
	}()
}

func TestThePeersPassForOneHost(t *testing.T) {
	for _, way := range few(1, "vxlan 4", "wireguard 6", "direct 4") {
		backend, families, _ := strings.Cut(way, " ")
		t.Run(way, func(t *testing.T) { peersPassForOneHost(t, newLabOf(t, 3, backend, families)) })
	}
}

func peersPassForOneHost(t *testing.T, l *lab) {
	h1, h2, outside := l.hosts[0], l.hosts[1], l.hosts[2]
	h1.up()
	h2.up()
	l.peers()
	own, stranger, web := h1.pod("own"), h1.pod("stranger"), h2.pod("web")
	ip, addrs := own.addr, func(text string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(text)} }
	site, fixed := byFamily(ip)("192.168.77.150", "fd77::150"), byFamily(ip)("172.20.0.2", "fd20::2")
	bridge := byFamily(ip)("172.17.0.1", "fd17::1")
	h1.program(t, "local", "7000")
	h2.program(t, "origin", "7000")
	h2.program(t, "service", "8123")
	all, slices := l.hello(web)
	for _, m := range []*machine{h1, h2} {
		one := &oneHost{Site: services.Site{API: 6443, Own: map[netip.Addr]netip.Addr{addrs(site)[0]: addrs(m.at(ip))[0]}}}
		one.Hosts.Machine, one.Hosts.Bridge = addrs(m.at(ip)), addrs(bridge)[0]
		for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
			listener := services.Listener{Port: published.One(protocol, 8123), Peer: addrs(h2.own(ip))}
			one.Hosts.Listeners = append(one.Hosts.Listeners, listener)
		}
		one.Hosts.Gateways = []services.Gateway{{Pods: addrs(ip), Peer: addrs(h2.own(ip))}}
		one.Hosts.Subnets = []services.Subnet{{
			Namespace: all[0].Namespace, Pods: addrs(ip), Fixed: []services.Fixed{{Addr: addrs(fixed)[0], Service: all[0].Name}},
		}}
		m.ask(request{Verb: "one host", OneHost: one})
	}
	l.put(all, slices)

	for _, network := range []string{"tcp", "udp"} {
		for _, holder := range []*machine{h2, h1} {
			outside.run("ip", "route", "replace", site, "via", holder.at(ip))
			dial := func() map[string]int { return outside.dial(network, on(site, 8123), 1) }
			soon(t, "at the site's address on "+holder.name, dial, "service "+outside.at(ip))
		}
		only(t, web.dial(network, on(site, 8123), 1), "service "+web.addr)
		for _, gateway := range []string{h1.own(ip), bridge} {
			only(t, own.dial(network, on(gateway, 8123), 1), "service "+ip)
			only(t, own.dial(network, on(gateway, 7000), 1), "origin "+ip)
		}
		only(t, own.dial(network, on(fixed, 8080), 1), "web "+ip)
	}
	only(t, outside.dial("tcp", on(site, 7000), 1), refused)
	only(t, outside.dial("tcp", on(h1.at(ip), 8123), 1), refused)
	only(t, stranger.dial("tcp", on(h1.own(ip), 7000), 1), "local "+stranger.addr)
	if got := want(stranger.dial("tcp", on(fixed, 8080), 1, briefly), "error:"); got != "" {
		t.Errorf("a pod of another project: %s", got)
	}
	h2.run("nft", "add table inet firewall; add chain inet firewall input { type filter hook input priority 0; }; "+
		"add rule inet firewall input "+byFamily(ip)("ip", "ip6")+" saddr "+outside.at(ip)+" tcp dport 8123 reject with tcp reset")
	only(t, outside.dial("tcp", on(site, 8123), 1), refused)

	l.put(l.publishing(nil, stranger))
	only(t, own.dial("tcp", on(bridge, 80), 1), "stranger "+ip)
	only(t, own.dial("tcp", on(fixed, 8080), 1), "stranger "+ip)
}

// listener has the peers lead the site's addresses to port 8123 of this machine. It returns them, one of each IP family.
func (m *machine) listener(shut bool, like []string, peers ...*machine) (sites []string) {
	for _, ip := range like {
		sites = append(sites, byFamily(ip)("192.168.77.150", "fd77::150"))
	}
	for _, p := range peers {
		one := &oneHost{Site: services.Site{API: 6443, Own: map[netip.Addr]netip.Addr{}}}
		var own []netip.Addr
		for _, site := range sites {
			at := netip.MustParseAddr(p.at(site))
			one.Site.Own[netip.MustParseAddr(site)], one.Hosts.Machine = at, append(one.Hosts.Machine, at)
			own = append(own, netip.MustParseAddr(m.own(site)))
		}
		for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
			one.Hosts.Listeners = append(one.Hosts.Listeners, services.Listener{Port: published.One(protocol, 8123), Peer: own})
		}
		one.Hosts.Shut = shut && p == m
		p.ask(request{Verb: "one host", OneHost: one})
	}
	return sites
}

// getsAnswers asks a listener by TCP and UDP.
func (m *machine) getsAnswers(t *testing.T, site string, holder *machine) {
	t.Helper()
	m.run("ip", "route", "replace", site, "via", holder.at(site))
	for _, network := range []string{"tcp", "udp"} {
		dial := func() map[string]int { return m.dial(network, on(site, 8123), 1) }
		soon(t, network+" at "+site+" on "+holder.name, dial, "service "+m.at(site))
	}
}

// getsNoAnswer asks a listener by TCP and UDP.
func (m *machine) getsNoAnswer(t *testing.T, site string, holder *machine) {
	t.Helper()
	m.run("ip", "route", "replace", site, "via", holder.at(site))
	for _, network := range []string{"tcp", "udp"} {
		if got := want(m.dial(network, on(site, 8123), 1, briefly), "error:"); got != "" {
			t.Errorf("%s at %s on %s: %s", network, site, holder.name, got)
		}
	}
}

func TestNoClientOfAListenerPassesTheFirewallUnjudged(t *testing.T) {
	l := newLabOf(t, 3, "vxlan", "46")
	entry, home, outside := l.hosts[0], l.hosts[1], l.hosts[2]
	entry.up()
	home.up()
	l.peers()
	a := home.pod("a")
	home.program(t, "service", "8123")
	sites := home.listener(false, a.addrs, entry, home)
	l.put(l.publishing(nil, a))
	answers := func(port int, wanted func(site string) string) {
		t.Helper()
		for _, site := range sites {
			outside.run("ip", "route", "replace", site, "via", entry.at(site))
			soon(t, site, func() map[string]int { return outside.dial("tcp", on(site, port), 1) }, wanted(site))
		}
	}
	served := func(site string) string { return "service " + outside.at(site) }
	answers(8123, served)

	t.Log("without the tunnel, only published ports are masqueraded")
	home.run("sh", "-ec", takeTunnelsPort)
	l.peers()
	answers(80, func(site string) string { return "a " + entry.own(site) })
	answers(8123, func(string) string { return refused })
	for _, site := range sites {
		outside.getsNoAnswer(t, site, entry)
	}
	home.run("ip", "link", "del", "other")
	l.peers()
	answers(8123, served)

	t.Log("behind a firewall that would not judge them")
	home.listener(true, a.addrs, home)
	l.put(l.publishing(nil, a))
	for i, site := range sites {
		outside.getsNoAnswer(t, site, entry)
		outside.getsNoAnswer(t, site, home)
		only(t, a.dial("tcp", on(site, 8123), 1), "service "+a.addrs[i])
		only(t, home.dial("tcp", on(site, 8123), 1), "service "+home.at(site))
	}
}
