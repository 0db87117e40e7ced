package lan

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// synRetries is net.ipv4.tcp_syn_retries: a dial that nobody answers ends after 127 s.
const synRetries = 6

// listener is a listening TCP socket.
type listener struct {
	stack   *Stack
	local   netip.AddrPort
	backlog inbox[*conn]
}

// Listen implements sockets.Stack.
func (s *Stack) Listen(_ context.Context, _ net.ListenConfig, network, address string) (net.Listener, error) {
	p := s.port
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	at, err := s.bind(network, address, func(port uint16) bool { return p.listeners[port] != nil })
	if err != nil {
		return nil, err
	}
	p.listeners[at.Port()] = &listener{stack: s, local: at}
	return p.listeners[at.Port()], nil
}

func (l *listener) Accept() (net.Conn, error) {
	n := l.stack.port.net
	n.mu.Lock()
	defer n.mu.Unlock()
	c, err := l.backlog.await(l.stack)
	if err != nil {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: err}
	}
	defer l.backlog.pop()
	return *c, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.local) }

func (l *listener) Close() error {
	l.stack.port.net.mu.Lock()
	defer l.stack.port.net.mu.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	for _, waiting := range l.backlog.queue {
		waiting.value.close()
	}
	if !l.backlog.closed {
		l.backlog.close()
		delete(l.stack.port.listeners, l.local.Port())
	}
}

// Pair connects the process to another one of its machine, as a Unix socket does.
func (s *Stack) Pair(other *Stack) (ours, theirs net.Conn) {
	s.port.net.mu.Lock()
	defer s.port.net.mu.Unlock()
	a, b := &conn{stack: s}, &conn{stack: other}
	a.peer, b.peer = b, a
	s.port.conns[a], s.port.conns[b] = true, true
	if s.ended || other.ended {
		a.close()
		b.close()
	}
	return a, b
}

// dialTCP repeats its SYN until it is answered.
func (s *Stack) dialTCP(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	for try := range synRetries + 1 {
		c, roundTrip, err := s.syn(to)
		if c == nil && err == nil {
			roundTrip = time.Second << try
		}
		switch {
		case !backoff.Sleep(ctx, roundTrip):
			if c != nil {
				c.Close()
			}
			return nil, ctx.Err()
		case err != nil:
			return nil, err
		case c != nil:
			return c, nil
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// syn returns neither a connection nor an error if the packet is lost.
func (s *Stack) syn(to netip.AddrPort) (_ *conn, roundTrip time.Duration, _ error) {
	p := s.port
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	other := p.route(to.Addr())
	if s.ended {
		return nil, 0, net.ErrClosed
	} else if s.stalled || !p.talksTo(other) {
		return nil, 0, nil
	}
	l, travel := other.listeners[to.Port()], p.travel(other)
	if l == nil {
		return nil, 2 * travel, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	from := netip.AddrPortFrom(p.source(to.Addr()), p.freePort())
	client, server := &conn{stack: s, local: from}, &conn{stack: l.stack, local: to}
	client.peer, server.peer = server, client
	p.conns[client], other.conns[server] = true, true
	l.backlog.put(server, 3*travel)
	return client, 2 * travel, nil
}
