package network_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/fence"
)

// The LAN of these tests has the router h3, and the pod's address.
const lanIPv4, lanIPv6, lanRouter = "192.168.77.53", "fd77::53", "192.168.77.3"

func onLAN(addresses ...string) podoptions.LAN {
	lan := podoptions.LAN{Interface: "eth0", Gateways: []netip.Addr{netip.MustParseAddr(lanRouter)}}
	for _, address := range addresses {
		lan.Addresses = append(lan.Addresses, netip.MustParsePrefix(address))
	}
	return lan
}

func (p *pod) plug(lans ...podoptions.LAN) error {
	addrs, err := p.m.try(request{Verb: "attach", UID: p.uid, PID: p.pid, LANs: lans})
	if err == nil {
		p.addrs = strings.Fields(addrs)
		p.addr = p.addrs[0]
	}
	return err
}

func (m *machine) lanPod(uid string, lans ...podoptions.LAN) *pod {
	m.lab.t.Helper()
	p := m.process(uid)
	if err := p.plug(lans...); err != nil {
		m.lab.t.Fatal(err)
	}
	return p
}

func (m *machine) hasLANFault(t *testing.T, words string) {
	t.Helper()
	eventually(t, 45*time.Second, func() string {
		if faults := m.ask(request{Verb: "lan faults"}); !strings.Contains(faults, words) {
			return "the faults are " + faults
		}
		return ""
	})
}

func TestAPodsOwnAddressOnTheLAN(t *testing.T) {
	l := newLabOf(t, 3, "vxlan", "46")
	h1, h2, router := l.hosts[0], l.hosts[1], l.hosts[2]
	h1.up()
	h2.up()
	l.peers()
	lan := onLAN(lanIPv4+"/24", lanIPv6+"/64")
	dns, near, far := h1.lanPod("dns", lan), h1.pod("near"), h2.pod("far")
	router.run("ip", "addr", "add", "198.51.100.1/32", "dev", "lo")
	router.answers(t, "router", ":8080")
	h1.answers(t, "h1", ":8080")
	reached := func() {
		t.Helper()
		for _, network := range []string{"tcp", "udp"} {
			only(t, router.dial(network, on(lanIPv4, 8080), 1), "dns "+lanRouter)
			only(t, h1.dial(network, on(lanIPv4, 8080), 1), "dns "+h1.addr.String())
			only(t, near.dial(network, on(lanIPv4, 8080), 1), "dns "+h1.addr.String())
			only(t, far.dial(network, on(lanIPv4, 8080), 1), "dns "+h2.addr.String())
		}
		only(t, router.dial("tcp", on(lanIPv6, 8080), 1), "dns "+router.other.String())
		only(t, dns.dial("tcp", on("198.51.100.1", 8080), 1), "router "+lanIPv4)
		only(t, dns.dial("tcp", on(h1.addr.String(), 8080), 1), "h1 "+lanIPv4)
		for _, ip := range dns.addrs {
			only(t, far.dial("tcp", on(ip, 8080), 1), "dns "+far.at(ip))
			only(t, dns.dial("tcp", on(far.at(ip), 8080), 1), "far "+ip)
		}
	}
	reached()
	links := dns.run("ip", "-o", "link")
	if first := strings.Split(links, "\n")[1]; !strings.Contains(first, " eth0@") || !strings.Contains(first, "0a:52:c0:a8:4d:35") {
		t.Errorf("the LAN is not the first interface:\n%s", links)
	}

	t.Log("a client of a published port gets its answers, though it is on the pod's LAN")
	l.put(l.publishing(nil, dns))
	for _, m := range []*machine{h1, h2} {
		dial := func() map[string]int { return router.dial("tcp", on(m.addr.String(), 80), 1, briefly) }
		soon(t, "a published port", dial, "dns "+lanRouter)
	}

	t.Log("and the pod is a client of its machine's published ports")
	for server, client := range map[*pod]string{near: lanIPv4, far: lanIPv4, dns: h1.own(lanIPv4)} {
		l.put(l.publishing(nil, server))
		soon(t, server.uid, func() map[string]int { return dns.dial("tcp", on(h1.addr.String(), 80), 1, briefly) }, server.uid+" "+client)
	}

	t.Log("a restart of the daemon changes nothing, before and after the pod is attached again")
	h1.kill()
	h1.up()
	l.peers()
	reached()
	if err := dns.plug(lan); err != nil {
		t.Fatal(err)
	}
	reached()

	t.Log("a successor waits while the address answers, on this machine and on another")
	twin, successor := h1.process("twin"), h2.process("successor")
	for _, p := range []*pod{twin, successor} {
		if err := p.plug(lan); err == nil || !strings.Contains(err.Error(), "0a:52:c0:a8:4d:35 has "+lanIPv4) {
			t.Errorf("%s: %v", p.uid, err)
		}
	}
	h1.ask(request{Verb: "detach", UID: twin.uid})
	reached()

	t.Log("it gets the address from a fenced pod, which does not take it back")
	fenced := fence.Interfaces{NetNS: fmt.Sprintf("/proc/%d/ns/net", dns.pid), Names: []string{"eth0"}}
	if err := (fence.System{}).Unplug("", fenced); err != nil {
		t.Fatal(err)
	}
	if err := successor.plug(lan); err != nil {
		t.Fatal(err)
	}
	if err := dns.plug(lan); err == nil {
		t.Error("two have the address")
	}
	for _, m := range []*machine{router, h1, h2} {
		soon(t, "the successor", func() map[string]int { return m.dial("tcp", on(lanIPv4, 8080), 1, briefly) }, "successor "+m.addr.String())
	}

	t.Log("resumed, it has the same interface, to which its sockets are bound")
	h2.ask(request{Verb: "detach", UID: successor.uid})
	if err := dns.plug(lan); err != nil {
		t.Fatal(err)
	}
	reached()
	if now := dns.run("ip", "-o", "link"); now != links {
		t.Errorf("the interfaces were\n%s\nand are\n%s", links, now)
	}
	h1.ask(request{Verb: "detach", UID: dns.uid})
	if left := h1.kernel() + dns.run("ip", "addr"); strings.Contains(left, lanIPv4) {
		t.Errorf("the address is left:\n%s", left)
	}
}

func TestFaultsOfAnAddressOnTheLAN(t *testing.T) {
	for _, tt := range []struct {
		name  string
		fault func(l *lab, p *pod)
		words string
	}{
		{"a device takes it", func(l *lab, _ *pod) { l.hosts[2].run("ip", "addr", "add", lanIPv4+"/24", "dev", "eth0") }, "has " + lanIPv4},
		{"the cable is out", func(l *lab, _ *pod) { l.ip("-n", l.name+"-lan", "link", "set", "l1", "down") }, "eth0 is not connected"},
		{"the pod removes it", func(_ *lab, p *pod) { p.run("ip", "addr", "flush", "dev", "eth0") }, "a program in the pod has removed"},
		{"the switch knows one MAC address", func(l *lab, _ *pod) {
			run(l.t, "nsenter", "--net=/run/netns/"+l.name+"-lan", "nft", "add table bridge t; "+
				"add chain bridge t c { type filter hook prerouting priority 0; }; add rule bridge t c ether saddr 0a:52:c0:a8:4d:35 drop")
		}, "let the switch or the hypervisor pass"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab(t, 3, "vxlan")
			h1 := l.hosts[0]
			h1.up()
			tt.fault(l, h1.lanPod("dns", onLAN(lanIPv4+"/24")))
			h1.hasLANFault(t, tt.words)
		})
	}
}

func TestALANInWhichTheMachineHasNoAddress(t *testing.T) {
	l := newLab(t, 3, "vxlan")
	h1, client := l.hosts[0], l.hosts[2]
	h1.up()
	h1.run("sh", "-ec", `ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0
		ip link add v0 master docker0 up type veth peer name v1 netns `+client.ns+`
		ip link add name iot up type veth peer name iot netns `+client.ns)
	client.run("sh", "-ec", "ip addr add 10.20.0.100/24 dev iot; ip link set iot up; ip link set v1 up")
	eventually(t, 5*time.Second, func() string {
		if all := h1.ask(request{Verb: "lan devices"}); all != "[{eth0 [192.168.77.0/24] [] false} {iot [] [] false}]" {
			return "the devices are " + all
		}
		return ""
	})
	lan := podoptions.LAN{
		Interface: "eth1", Addresses: []netip.Prefix{netip.MustParsePrefix("10.20.0.5/24")}, IPVLAN: true,
		Gateways: []netip.Addr{netip.MustParseAddr("10.20.0.1")},
	}
	camera := h1.process("camera")
	if err := camera.plug(lan); err == nil || !strings.Contains(err.Error(), "is not on the LAN 10.20.0.0/24") {
		t.Errorf("without a parent: %v", err)
	}
	lan.Parent = "iot"
	if err := camera.plug(lan); err != nil {
		t.Fatal(err)
	}
	h1.hasLANFault(t, "nothing has answered on the device iot, not even 10.20.0.1")
	only(t, client.dial("tcp", on("10.20.0.5", 8080), 1), "camera 10.20.0.100")
	if err := h1.process("own").plug(onLAN(h1.addr.String() + "/24")); err == nil || !strings.Contains(err.Error(), "itself") {
		t.Errorf("the machine's address: %v", err)
	}
}

func TestAnAddressOnTheLANBesideWhatAUserHas(t *testing.T) {
	l := newLabOf(t, 3, "vxlan", "46")
	h1, router := l.hosts[0], l.hosts[2]
	h1.up()
	const shim, guest = lanIPv4 + " dev shim scope link", "192.168.20.1"
	h1.run("sh", "-ec", `ip link add shim link eth0 up type macvlan mode bridge
		ip addr add 192.168.77.60/32 dev shim; ip route add `+shim)
	router.run("ip", "addr", "add", guest+"/32", "dev", "lo")

	t.Log("a probe hears other machines, by IPv6 too, and macvlans of this one")
	asked := onLAN(lanRouter+"/24", lanIPv4+"/24", "192.168.77.60/24", "10.9.9.9/24", router.other.String()+"/64", lanIPv6+"/64")
	for i := range 3 { // the IP families are asked in any order
		if got, want := h1.ask(request{Verb: "probe lan", LANs: []podoptions.LAN{asked}}), "[192.168.77.3 192.168.77.60 "+router.other.String()+"]"; got != want {
			t.Errorf("in round %d %s answer, want %s", i, got, want)
		}
	}

	t.Log("without the default route, the pod answers another subnet through the LAN's router")
	lan := onLAN(lanIPv4 + "/24")
	lan.Interface, lan.NoDefaultRoute = "eth1", true
	dns := h1.lanPod("dns", lan)
	router.run("ip", "route", "add", lanIPv4, "dev", "eth0", "src", guest)
	only(t, router.dial("tcp", on(lanIPv4, 8080), 1), "dns "+guest)
	if route := dns.run("ip", "route", "get", guest); !strings.Contains(route, "dev eth0") {
		t.Errorf("its own connections go %s", route)
	}

	t.Log("the user's route for Docker stays")
	only(t, h1.dial("tcp", on(lanIPv4, 8080), 1), "dns 192.168.77.60")
	h1.ask(request{Verb: "detach", UID: dns.uid})
	if routes := h1.run("ip", "route"); !strings.Contains(routes, shim) {
		t.Errorf("the routes are\n%s", routes)
	}
}
