package network_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// Whoever listens answers a pod's DNS, also in a flow that began with another server, and whatever the policies say.
func TestOtherPeersStandInForDNS(t *testing.T) {
	everywhere(t, 3, func(t *testing.T, lab *lab) {
		l := &policed{lab: lab, t: t}
		h1, h2, stopped := l.hosts[0], l.hosts[1], l.hosts[2]
		h1.dnsPort, h2.dnsPort, stopped.daemonless = 61053, 61060, true
		for _, m := range l.hosts {
			m.run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")
			m.up()
		}
		a, pihole := l.run(h1, "shop", "a"), h2.pod("pihole", port("", "UDP", 53), port("", "TCP", 53))
		h1.ask(request{Verb: "peers"})
		only(t, a.dial("tcp", on(h1.ranges[0].DNS.String(), 53), 1, briefly), "error: timeout") // on a sole peer
		l.peers()
		h1.kill()
		h1.dnsPort++ // the rules are written anew, for a map that is there
		h1.up(l.objs)
		l.peers()
		a.reaches(t, pihole)
		l.policies(`{metadata: {namespace: shop, name: closed}, spec: {policyTypes: [Ingress, Egress]}}`)
		var servers []string
		for _, f := range h1.ranges {
			dns := f.DNS.String()
			soon(t, "policy", func() map[string]int { return a.dial("tcp", on(pihole.at(dns), 8080), 1) }, "error: connection refused")
			h2.answers(t, "h2", on(dns, int(h2.dnsPort)))
			if servers = append(servers, dns); f.DNS.Is4() {
				servers = append(servers, h1.ask(request{Verb: "resolver", UID: a.uid, PID: a.pid}))
			}
		}
		h1.kill()
		kept := map[string]net.Conn{}
		for _, server := range servers {
			if err := within(fmt.Sprintf("/proc/%d/ns/net", a.pid), func() (err error) {
				kept[server], err = net.Dial("udp", on(server, 53))
				return err
			}); err != nil {
				t.Fatal(err)
			}
			defer kept[server].Close()
		}
		answered := func(by string) {
			t.Helper()
			for server, conn := range kept {
				want := by + " " + a.at(server)
				soon(t, "udp to "+server, func() map[string]int { return exchange(conn) }, want)
				soon(t, "tcp to "+server, func() map[string]int { return a.dial("tcp", on(server, 53), 20) }, want)
			}
		}
		answered("h2")
		var stops []func()
		for _, f := range h1.ranges {
			stops = append(stops, h1.answers(t, "h1", on(f.DNS.String(), int(h1.dnsPort))))
		}
		answered("h1")
		for _, stop := range stops {
			stop()
		}
		answered("h2")
	})
}

// exchange is [pod.dial] for a UDP socket that is kept.
func exchange(conn net.Conn) map[string]int {
	_, unsent := fmt.Fprintln(conn, "hello")
	unlimited := conn.SetReadDeadline(time.Now().Add(3 * time.Second))
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err := errors.Join(unsent, unlimited, err); err != nil {
		line = "error: " + reason(err)
	}
	return map[string]int{strings.TrimSpace(line): 1}
}

// The API's Service refuses no pod for want of a daemon, and the next SYN can go to another peer.
func TestPodsWaitForTheAPI(t *testing.T) {
	l := newLabOf(t, 1, "vxlan", "46")
	h1 := l.hosts[0]
	h1.dnsPort = 61053
	h1.up()
	l.peers()
	a, api := h1.pod("a"), []string{"10.43.0.1", "fd43::1"}
	servedBy := func(p *pod) {
		services, slices := l.hello(p)
		services[0].Spec.ClusterIP, services[0].Spec.ClusterIPs = api[0], api
		l.put(services, slices)
	}
	samePort := func(ip string) string { return "NETT_FROM=" + on(a.at(ip), 5000) }
	servedBy(&pod{m: h1, addrs: []string{h1.addr.String(), h1.other.String()}})
	for _, ip := range api {
		only(t, a.dial("tcp", on(ip, 80), 1, samePort(ip), briefly), "error: timeout")
	}
	h1.answers(t, "h1", ":8080")
	for _, ip := range api {
		only(t, a.dial("tcp", on(ip, 80), 1), "h1 "+a.at(ip))
	}
	servedBy(h1.pod("other"))
	for _, ip := range api {
		soon(t, ip, func() map[string]int { return a.dial("tcp", on(ip, 80), 1, samePort(ip)) }, "other "+a.at(ip))
	}
}
