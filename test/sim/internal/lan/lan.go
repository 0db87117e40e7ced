// Package lan is an IPv4 network in memory, for the simulation: machines with TCP and UDP sockets, and links that can be
// cut or slowed down. It waits only on channels and timers, so it runs in the virtual time of testing/synctest.
//
// TCP retransmits, times out and resets as Linux does. It has no window: a write never blocks.
package lan

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// latency is that of a switch, one way.
const latency = 200 * time.Microsecond

// Network is a switch with its machines. All methods of this package may be called concurrently.
type Network struct {
	prefix netip.Prefix

	mu    sync.Mutex // guards all machines and sockets too
	ports map[netip.Addr]*Port
	cut   map[[2]netip.Addr]bool
}

// New returns a network of a /24 prefix, without machines.
func New(prefix netip.Prefix) *Network {
	return &Network{prefix: prefix, ports: map[netip.Addr]*Port{}, cut: map[[2]netip.Addr]bool{}}
}

// Port is a machine's device, with its kernel's sockets.
type Port struct {
	net  *Network
	addr netip.Addr

	off, unplugged bool
	delay          time.Duration
	lastPort       uint16
	listeners      map[uint16]*listener
	packets        map[uint16]*packetConn
	conns          map[*conn]bool
}

// Add connects a machine that is switched on. It gets the next address.
func (n *Network) Add() *Port {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr := n.prefix.Addr().Next()
	for n.ports[addr] != nil {
		addr = addr.Next()
	}
	n.ports[addr] = &Port{
		net: n, addr: addr, listeners: map[uint16]*listener{}, packets: map[uint16]*packetConn{}, conns: map[*conn]bool{},
	}
	return n.ports[addr]
}

// Addr is the machine's address.
func (p *Port) Addr() netip.Addr { return p.addr }

// SetPlugged pulls the machine's cable, or puts it back.
func (p *Port) SetPlugged(plugged bool) { p.net.change(func() { p.unplugged = !plugged }) }

// SetWay cuts or mends the way from this machine to another, but not the way back. Both still reach the others.
func (p *Port) SetWay(to *Port, whole bool) {
	p.net.change(func() { p.net.cut[[2]netip.Addr{p.addr, to.addr}] = !whole })
}

// SetLink is [Port.SetWay] in both directions.
func (p *Port) SetLink(other *Port, whole bool) {
	p.SetWay(other, whole)
	other.SetWay(p, whole)
}

// IsCut tells whether the way to or from another machine is.
func (p *Port) IsCut(other *Port) bool {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	return p.net.cut[[2]netip.Addr{p.addr, other.addr}] || p.net.cut[[2]netip.Addr{other.addr, p.addr}]
}

// SetDelay makes each packet from or to the machine take so much longer.
func (p *Port) SetDelay(d time.Duration) { p.net.change(func() { p.delay = d }) }

// SetPower switches the machine on or off. Without power its sockets vanish, and nobody is told.
func (p *Port) SetPower(on bool) {
	p.net.change(func() {
		if p.off = !on; p.off {
			p.closeSockets(func(*Stack) bool { return true })
		}
	})
}

// Reaches tells whether a packet would get to an address now, and its answer back.
func (p *Port) Reaches(addr netip.Addr) bool {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	return p.talksTo(p.route(addr))
}

// change applies a fault or its end. Idle connections then find out by their keepalive probes.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	for _, p := range n.ports {
		for c := range p.conns {
			c.keepAlive()
		}
	}
}

// route returns the machine that has an address; nil: none does.
func (p *Port) route(addr netip.Addr) *Port {
	if addr.IsLoopback() {
		return p
	}
	return p.net.ports[addr]
}

func (p *Port) reaches(to *Port) bool {
	if to == nil || p.off || to.off {
		return false
	}
	return p == to || !p.unplugged && !to.unplugged && !p.net.cut[[2]netip.Addr{p.addr, to.addr}]
}

func (p *Port) talksTo(other *Port) bool { return p.reaches(other) && other.reaches(p) }

// travel is how long a packet takes to another machine.
func (p *Port) travel(to *Port) time.Duration {
	if p == to {
		return 0
	}
	return latency + p.delay + to.delay
}

// freePort returns an ephemeral port.
func (p *Port) freePort() uint16 {
	const first, count = 32768, 28000
	for {
		p.lastPort = (p.lastPort + 1) % count
		if port := first + p.lastPort; p.listeners[port] == nil && p.packets[port] == nil {
			return port
		}
	}
}

// closeSockets closes those of some processes.
func (p *Port) closeSockets(of func(*Stack) bool) {
	for _, l := range slices.Collect(maps.Values(p.listeners)) {
		if of(l.stack) {
			l.close()
		}
	}
	for _, c := range slices.Collect(maps.Values(p.packets)) {
		if of(c.stack) {
			c.close()
		}
	}
	for _, c := range slices.Collect(maps.Keys(p.conns)) {
		if of(c.stack) {
			c.close()
		}
	}
}
