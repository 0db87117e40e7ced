package published

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Port is a port of a machine, or a range of them.
type Port struct {
	// Addr is one address of the machine. Zero: all of them; 0.0.0.0 and "::": all of one IP family.
	Addr     netip.Addr      `json:"address,omitzero"`
	Protocol corev1.Protocol `json:"protocol"`
	First    uint16          `json:"first"`
	Last     uint16          `json:"last"` // included
}

// One is a single port at all addresses. An empty protocol is TCP.
func One(protocol corev1.Protocol, number int32) Port {
	return Port{Protocol: cmp.Or(protocol, corev1.ProtocolTCP), First: uint16(number), Last: uint16(number)}
}

// Numbers is "80" or "50000-60000".
func (p Port) Numbers() string {
	if p.First == p.Last {
		return fmt.Sprint(p.First)
	}
	return fmt.Sprintf("%d-%d", p.First, p.Last)
}

// String is as Docker writes it: "80/tcp", "127.0.0.1:5000-5010/udp".
func (p Port) String() string {
	text := p.Numbers() + "/" + strings.ToLower(string(p.Protocol))
	switch {
	case p.Addr.Is6():
		return fmt.Sprintf("[%s]:%s", p.Addr, text)
	case p.Addr.Is4():
		return fmt.Sprintf("%s:%s", p.Addr, text)
	}
	return text
}

// Everywhere tells whether the port is at all addresses, of one IP family or of both.
func (p Port) Everywhere() bool { return !p.Addr.IsValid() || p.Addr.IsUnspecified() }

// Overlap returns what the two have in common; false: nothing.
func (p Port) Overlap(o Port) (Port, bool) {
	both := Port{Addr: p.Addr, Protocol: p.Protocol, First: max(p.First, o.First), Last: min(p.Last, o.Last)}
	if !p.Addr.IsValid() || p.Everywhere() && o.Addr.IsValid() {
		both.Addr = o.Addr
	}
	sameFamily := !p.Addr.IsValid() || !o.Addr.IsValid() || p.Addr.Is4() == o.Addr.Is4()
	sameAddress := sameFamily && (p.Everywhere() || o.Everywhere() || p.Addr == o.Addr)
	return both, sameAddress && p.Protocol == o.Protocol && both.First <= both.Last
}

// OverlapAny is Overlap with the first of the others that has one.
func (p Port) OverlapAny(others []Port) (Port, bool) {
	for _, o := range others {
		if both, ok := p.Overlap(o); ok {
			return both, true
		}
	}
	return Port{}, false
}

// firstEphemeral is where the ports begin that Linux gives to clients (net.ipv4.ip_local_port_range).
const firstEphemeral = 32768

// Passing tells whether a socket that has the part held of p is most likely a client's, which got its port by chance:
// UDP has no listening state, and any large range has a few such sockets in it. They are no clash.
func (p Port) Passing(held Port) bool {
	const large = 16 // ports; a range that is smaller has few chances, and needs each port
	return p.Protocol == corev1.ProtocolUDP && p.Last-p.First >= large && held.First >= firstEphemeral
}

// Machine is what one peer says of some ports before they are published.
type Machine struct {
	// Addresses are those of the machine at which a port can answer: of the cluster's IP families, loopback included.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Ingress are the ports at which it serves Ingresses while there are any.
	Ingress []Port `json:"ingress,omitempty"`
	// Holders have some of the ports already.
	Holders []Holder `json:"holders,omitempty"`
}

// Holder has a port on a machine: a program that listens there, or else a Service that publishes it.
type Holder struct {
	Port Port `json:"port"`
	// Program is a process's name, or else a description such as "the kernel"; "" for a Service.
	Program   string `json:"program,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Service   string `json:"service,omitempty"`
}

// Aside tells whether the holder has the port only at a loopback address that is not localhost, as systemd-resolved has
// 127.0.0.53. It keeps that address, and a port that is published at all addresses lacks nothing that clients use.
func (h Holder) Aside() bool {
	a := h.Port.Addr
	return a.Is4() && a.IsLoopback() && a != netip.AddrFrom4([4]byte{127, 0, 0, 1})
}
