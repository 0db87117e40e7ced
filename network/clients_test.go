package network_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

// visitor is a machine behind a second device of m, to which no other peer has a route.
func (m *machine) visitor() *pod {
	v := m.process("visitor")
	v.addrs = []string{"203.0.113.2", "2001:db8::2"}
	m.run("ip", "link", "add", "wan", "type", "veth", "peer", "name", "wan", "netns", fmt.Sprint(v.pid))
	const up = "ip addr add 203.0.113.%[1]d/24 dev wan; ip addr add 2001:db8::%[1]d/64 dev wan nodad; ip link set wan up;"
	m.run("sh", "-ec", fmt.Sprintf(up, 1))
	v.run("sh", "-ec", fmt.Sprintf(up, 2)+"ip route add default via 203.0.113.1; ip route add default via 2001:db8::1")
	return v
}

// wan is where a visitor asks its peer.
func wan(like string, port int) string { return on(byFamily(like)("203.0.113.1", "2001:db8::1"), port) }

// isSeenBy waits until the published pod tells the visitor an address.
func (p *pod) isSeenBy(t *testing.T, server *pod, as func(like string) string) {
	t.Helper()
	for _, ip := range server.addrs {
		for network, port := range map[string]int{"tcp": 80, "udp": 53} {
			soon(t, network, func() map[string]int { return p.dial(network, wan(ip, port), 1) }, server.uid+" "+as(ip))
		}
	}
}

func TestPublishedPortsKeepTheClientsAddress(t *testing.T) {
	for _, way := range few(1, "wireguard 46", "vxlan 64", "direct 46", "wireguard 6", "vxlan 4") {
		backend, families, _ := strings.Cut(way, " ")
		t.Run(way, func(t *testing.T) {
			l := &policed{lab: newLabOf(t, 2, backend, families), t: t}
			entry, home := l.hosts[0], l.hosts[1]
			entry.port, home.port = 7820, 51820 // peers need not agree
			for _, m := range l.hosts {
				m.run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")
				m.up()
			}
			l.peers()
			a, v := l.run(home, "default", "a"), entry.visitor()
			services, slices := l.publishing(nil, a)
			l.put(services, slices)
			v.isSeenBy(t, a, v.at)
			for _, ip := range a.addrs {
				only(t, home.dial("tcp", on(entry.at(ip), 80), 1), "a "+home.at(ip))
				only(t, a.dial("udp", on(entry.at(ip), 53), 1), "a "+home.at(ip))
				only(t, v.dial("tcp", on(ip, 8080), 1), "a "+entry.own(ip)) // no published port
			}

			t.Log("the visitor asks at a public address")
			l.put(l.publishing(map[string]string{published.PublicAnnotation: home.name}, a))
			for _, ip := range a.addrs {
				soon(t, "closed", func() map[string]int { return v.dial("tcp", wan(ip, 80), 1) }, refused)
				only(t, v.dial("udp", wan(ip, 53), 1), refused)
				only(t, home.dial("tcp", on(entry.at(ip), 80), 1), "a "+home.at(ip))
				only(t, entry.dial("udp", on(byFamily(ip)("127.0.0.1", "::1"), 53), 1), "a "+entry.own(ip))
			}
			nodePort := func(public string) {
				services, slices := l.hello(a)
				services[0].Annotations = map[string]string{published.PublicAnnotation: public}
				l.put(services, slices)
			}
			for _, ip := range a.addrs {
				nodePort(entry.name)
				eventually(t, patience, func() string { return want(v.dial("tcp", wan(ip, 30080), 1), "a") })
				nodePort(home.name)
				soon(t, "the node port is closed", func() map[string]int { return v.dial("tcp", wan(ip, 30080), 1) }, refused)
				eventually(t, patience, func() string { return want(v.dial("tcp", on(entry.at(ip), 30080), 1), "a") })
			}
			l.put(l.publishing(map[string]string{published.PublicAnnotation: home.name + "," + entry.name}, a))
			v.isSeenBy(t, a, v.at)

			if testing.Short() {
				return
			}
			t.Log("beside firewalld's reverse path filter, and a VPN that takes all routes")
			home.run("sh", "-ec", "ip rule add to 203.0.113.0/24 blackhole")
			for _, m := range l.hosts {
				m.run("nft", "table inet other { chain c { type filter hook prerouting priority 10; "+
					"meta l4proto { tcp, udp } fib saddr . mark . iif oif missing drop; }; }")
			}
			l.peers()
			v.isSeenBy(t, a, v.at)

			t.Log("large packets, and a restart under a connection")
			long := strings.Repeat("x", 30_000)
			for _, ip := range a.addrs {
				fragments := func() map[string]int { return map[string]int{v.datagram(wan(ip, 53), []byte(long[:4000])): 1} }
				soon(t, "fragments", fragments, "a "+v.at(ip))
			}
			echo := v.hold(wan(a.addr, 80))
			for _, m := range l.hosts {
				m.kill()
				m.up(request{Services: services, Slices: slices})
			}
			l.put(services, slices)
			if got := echo(long); got != long {
				t.Errorf("before the peers are known again: %.100s", got)
			}
			l.peers()

			t.Log("policies see the client")
			home.run("sh", "-ec", "ip rule del to 203.0.113.0/24 blackhole")
			l.policies(policyOf("default", "visitors",
				`{podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 203.0.113.0/24}}, {ipBlock: {cidr: "2001:db8::/64"}}]}]}`))
			soon(t, "a peer", func() map[string]int { return entry.dial("tcp", on(entry.at(a.addr), 80), 1) }, refused)
			v.isSeenBy(t, a, v.at)
			l.policies()
		})
	}
}

// datagram sends one, and returns the answer or the error.
func (p *pod) datagram(to string, data []byte) string {
	buf, n := make([]byte, 100), 0
	if err := within(fmt.Sprintf("/proc/%d/ns/net", p.pid), func() error {
		c, err := net.Dial("udp", to)
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err = c.Write(data); err != nil {
			return err
		}
		if err = c.SetDeadline(time.Now().Add(time.Second)); err == nil {
			n, err = c.Read(buf)
		}
		return err
	}); err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(buf[:n]))
}

func TestTheClientsTunnel(t *testing.T) {
	h := probedLab(t, 3, "wireguard", "46")
	l, entry, home := h[0].lab, h[0], h[2]
	a, b, v := home.pod("a"), entry.pod("b"), entry.visitor()
	l.put(l.publishing(nil, a))
	v.isSeenBy(t, a, v.at)

	t.Log("only peers reach its port")
	home.run("nft", "table inet count { chain c { type filter hook input priority 0; udp dport 290 udp length 9 counter; }; }")
	for _, to := range []string{home.own(a.addr), home.at(a.addr)} {
		for _, from := range []*pod{a, b, v, {pid: entry.cmd.Process.Pid}} {
			from.datagram(on(to, 290), []byte{0})
		}
	}
	if got := home.run("nft", "list table inet count"); !strings.Contains(got, "packets 0") {
		t.Error(got)
	}

	t.Log("it takes detours")
	mac := strings.Fields(home.run("ip", "-br", "link", "show", "eth0"))[2]
	entry.run("nft", "table inet cut { chain c { type filter hook prerouting priority 0; ether saddr "+mac+" drop; }; }")
	entry.finds(t, "[h3] <nil>")
	v.isSeenBy(t, a, v.at)

	for _, undo := range []string{"ip link set rookery-pub down", "ip link del rookery-pub"} {
		t.Log(undo)
		home.run("sh", "-ec", undo)
		v.isSeenBy(t, a, v.at)
	}

	t.Log("without rules it forwards nothing")
	home.kill()
	home.run("sh", "-ec", "nft flush ruleset; ip route add default dev rookery0")
	a.run("nft", "table inet count { chain c { type filter hook input priority 0; udp length 9 counter; }; }")
	for _, ip := range a.addrs {
		v.datagram(wan(ip, 53), []byte{0})
	}
	if got := a.run("nft", "list table inet count"); !strings.Contains(got, "packets 0") {
		t.Error(got)
	}
}

// takeTunnelsPort gives the tunnel's port to the device "other". It repeats while the daemon restores the tunnel first.
const takeTunnelsPort = "until ip link add other type vxlan id 290 dstport 290; do ip link del rookery-pub; done"

func TestClientsAreMasqueradedWhereTheTunnelIsBroken(t *testing.T) {
	l := newLabOf(t, 2, "wireguard", "46")
	entry, home := l.hosts[0], l.hosts[1]
	entry.up()
	home.up()
	l.peers()
	a, v := home.pod("a"), entry.visitor()
	l.put(l.publishing(nil, a))
	v.isSeenBy(t, a, v.at)
	says := func(want string) {
		t.Helper()
		said := func() map[string]int { return map[string]int{entry.ask(request{Verb: "masqueraded"}): 1} }
		soon(t, "masqueraded", said, want)
	}
	firewall := func(hook, rules string) [2]string {
		const table = "nft 'table inet other { chain c { type filter hook %s priority 10; %s; }; }'"
		return [2]string{fmt.Sprintf(table, hook, rules), "nft delete table inet other"}
	}
	port := 40000
	for _, fault := range few(1,
		firewall("forward", "ct state established accept; ct status dnat accept; "+ // firewalld, with trusted pods
			"ip saddr 10.42.0.0/16 accept; ip6 saddr fd42::/56 accept; reject"),
		firewall("input", "policy drop; ct state established accept; iifname { eth0, wan } accept"),
		firewall("prerouting", "meta l4proto { tcp, udp } fib saddr . iif oif missing drop"),
		[2]string{takeTunnelsPort, "ip link del other"},
	) {
		for _, m := range few(1, home, entry) {
			t.Log(m.name, fault[0])
			port++
			flow := func() map[string]int { return v.dial("udp", wan(a.addr, 53), 1, "NETT_FROM="+on(v.at(a.addr), port)) }
			soon(t, "a UDP flow", flow, "a "+v.at(a.addr))
			m.run("sh", "-ec", fault[0])
			l.peers()
			says("h2")
			v.isSeenBy(t, a, entry.own)
			soon(t, "the same flow", flow, "a "+entry.own(a.addr))
			m.run("sh", "-ec", fault[1])
			l.peers()
			says("")
			v.isSeenBy(t, a, v.at)
		}
	}
}

func TestAPrivateHostPortIsClosedAtPublicAddresses(t *testing.T) {
	l := newLabOf(t, 1, "direct", "46")
	h := l.hosts[0]
	h.up()
	a, v := h.pod("a"), h.visitor()
	for _, private := range []bool{false, true} {
		attach := request{Verb: "attach", UID: a.uid, PID: a.pid, Ports: []corev1.ContainerPort{port("", "TCP", 8081)}, Private: private}
		if _, err := h.try(attach); err != nil {
			t.Fatal(err)
		}
		for _, ip := range a.addrs {
			eventually(t, patience, func() string { return want(v.dial("tcp", on(h.at(ip), 8081), 1), "a") })
			only(t, v.dial("tcp", wan(ip, 8081), 1), map[bool]string{false: "a " + v.at(ip), true: refused}[private])
		}
	}
}
