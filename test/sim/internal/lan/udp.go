package lan

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// packetConn is a UDP socket.
type packetConn struct {
	stack         *Stack
	local, remote netip.AddrPort // remote is zero unless it was dialled
	in            inbox[datagram]
}

type datagram struct {
	from netip.AddrPort
	data []byte
}

// ListenPacket implements sockets.Stack.
func (s *Stack) ListenPacket(_ context.Context, _ net.ListenConfig, network, address string) (net.PacketConn, error) {
	c, err := s.listenUDP(network, address)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Stack) listenUDP(network, address string) (*packetConn, error) {
	p := s.port
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	at, err := s.bind(network, address, func(port uint16) bool { return p.packets[port] != nil })
	if err != nil {
		return nil, err
	}
	p.packets[at.Port()] = &packetConn{stack: s, local: at}
	return p.packets[at.Port()], nil
}

func (s *Stack) dialUDP(to netip.AddrPort) (net.Conn, error) {
	c, err := s.listenUDP("udp", s.port.source(to.Addr()).String()+":0")
	if err != nil {
		return nil, err
	}
	c.remote = to
	return c, nil
}

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	n := c.stack.port.net
	n.mu.Lock()
	defer n.mu.Unlock()
	d, err := c.in.await(c.stack)
	if err != nil {
		return 0, nil, &net.OpError{Op: "read", Net: "udp", Addr: c.LocalAddr(), Err: err}
	}
	defer c.in.pop()
	return copy(b, d.data), net.UDPAddrFromAddrPort(d.from), nil
}

func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	p, to := c.stack.port, addr.(*net.UDPAddr).AddrPort()
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if c.in.closed {
		return 0, &net.OpError{Op: "write", Net: "udp", Addr: addr, Err: net.ErrClosed}
	}
	if c.stack.stalled {
		return len(b), nil
	}
	target := to.Addr().Unmap()
	broadcast := p.net.prefix.Contains(target) && !p.net.prefix.Contains(target.Next())
	for _, other := range p.net.ports {
		if socket := other.packets[to.Port()]; socket != nil && p.reaches(other) && (broadcast || p.route(target) == other) {
			socket.in.put(datagram{netip.AddrPortFrom(p.source(target), c.local.Port()), slices.Clone(b)}, p.travel(other))
		}
	}
	return len(b), nil
}

func (c *packetConn) Read(b []byte) (int, error) {
	n, _, err := c.ReadFrom(b)
	return n, err
}

func (c *packetConn) Write(b []byte) (int, error) { return c.WriteTo(b, c.RemoteAddr()) }

func (c *packetConn) Close() error {
	c.stack.port.net.mu.Lock()
	defer c.stack.port.net.mu.Unlock()
	c.close()
	return nil
}

func (c *packetConn) close() {
	if !c.in.closed {
		c.in.close()
		delete(c.stack.port.packets, c.local.Port())
	}
}

func (c *packetConn) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(c.local) }
func (c *packetConn) RemoteAddr() net.Addr             { return net.UDPAddrFromAddrPort(c.remote) }
func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil }

func (c *packetConn) SetReadDeadline(t time.Time) error {
	return c.in.setDeadline(c.stack.port.net, t)
}
