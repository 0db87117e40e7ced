package lan

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// Stack is the sockets of one process on a machine. Of the options of listeners and dialers it heeds only Timeout.
type Stack struct {
	port    *Port
	ended   bool
	stalled bool
}

var _ sockets.Stack = (*Stack)(nil)

// Process returns the stack of a process that starts.
func (p *Port) Process() *Stack { return &Stack{port: p} }

// End closes the sockets of a process that has ended, as its kernel does. It gets no new ones.
func (s *Stack) End() {
	s.port.net.mu.Lock()
	defer s.port.net.mu.Unlock()
	s.ended, s.stalled = true, false
	s.port.closeSockets(func(of *Stack) bool { return of == s })
}

// SetStalled has the process neither read nor send, or go on. Its kernel still accepts and acknowledges.
func (s *Stack) SetStalled(stalled bool) {
	p := s.port
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	s.stalled = stalled
	for _, l := range p.listeners {
		l.backlog.wake()
	}
	for _, c := range p.packets {
		c.in.wake()
	}
	for c := range p.conns {
		c.in.wake()
	}
}

// Addresses implements sockets.Stack.
func (s *Stack) Addresses() ([]sockets.Address, error) {
	return []sockets.Address{
		{Prefix: netip.MustParsePrefix("127.0.0.1/8"), Link: 1},
		{Prefix: netip.PrefixFrom(s.port.addr, s.port.net.prefix.Bits()), Link: 2},
	}, nil
}

// bind returns where a new socket listens. A port is one socket's at all addresses. Called with mu.
func (s *Stack) bind(network, address string, taken func(port uint16) bool) (netip.AddrPort, error) {
	at, err := parse(address)
	switch {
	case err != nil:
	case s.ended:
		err = net.ErrClosed
	case at.Port() == 0:
		return netip.AddrPortFrom(at.Addr(), s.port.freePort()), nil
	case taken(at.Port()):
		err = os.NewSyscallError("bind", syscall.EADDRINUSE)
	default:
		return at, nil
	}
	return at, &net.OpError{Op: "listen", Net: network, Err: err}
}

// Dial implements sockets.Stack.
func (s *Stack) Dial(ctx context.Context, options net.Dialer, network, address string) (conn net.Conn, err error) {
	if options.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, options.Timeout)
		defer cancel()
	}
	to, err := parse(address)
	switch {
	case err != nil:
	case !to.Addr().IsLoopback() && !s.port.net.prefix.Contains(to.Addr()):
		err = os.NewSyscallError("connect", syscall.ENETUNREACH)
	case strings.HasPrefix(network, "udp"):
		conn, err = s.dialUDP(to)
	default:
		conn, err = s.dialTCP(ctx, to)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return conn, nil
}

// source is the address from which the machine sends to another one.
func (p *Port) source(to netip.Addr) netip.Addr {
	if to.IsLoopback() {
		return to
	}
	return p.addr
}

// parse reads HOST:PORT. There are no names.
func parse(address string) (netip.AddrPort, error) {
	host, number, err := net.SplitHostPort(address)
	port, badPort := strconv.ParseUint(number, 10, 16)
	addr, badHost := netip.IPv4Unspecified(), error(nil)
	if host != "" {
		addr, badHost = netip.ParseAddr(host)
	}
	if err = errors.Join(err, badPort, badHost); err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q is no address with a port: %w", address, err)
	}
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)), nil
}

// inbox is what has been sent to a socket. Its methods are called with the network's mu.
type inbox[T any] struct {
	queue    []parcel[T] // in the order of arrival
	deadline time.Time
	closed   bool
	changed  chan struct{} // nil: nobody waits
}

type parcel[T any] struct {
	arrives time.Time
	value   T
}

// put sends a value that takes so long, but does not overtake another.
func (b *inbox[T]) put(value T, travel time.Duration) {
	arrives := time.Now().Add(travel)
	if last := len(b.queue) - 1; last >= 0 && b.queue[last].arrives.After(arrives) {
		arrives = b.queue[last].arrives
	}
	if b.queue = append(b.queue, parcel[T]{arrives, value}); len(b.queue) == 1 {
		b.wake()
	}
}

func (b *inbox[T]) wake() {
	if b.changed != nil {
		close(b.changed)
		b.changed = nil
	}
}

func (b *inbox[T]) close() {
	b.closed, b.queue = true, nil
	b.wake()
}

// await returns the first value once it has arrived, and leaves it in the queue. It unlocks the network meanwhile.
func (b *inbox[T]) await(reader *Stack) (*T, error) {
	n := reader.port.net
	for {
		now, until := time.Now(), b.deadline
		switch {
		case b.closed:
			return nil, net.ErrClosed
		case !until.IsZero() && !now.Before(until):
			return nil, os.ErrDeadlineExceeded
		case len(b.queue) == 0, reader.stalled:
		case !now.Before(b.queue[0].arrives):
			return &b.queue[0].value, nil
		case until.IsZero() || b.queue[0].arrives.Before(until):
			until = b.queue[0].arrives
		}
		if b.changed == nil {
			b.changed = make(chan struct{})
		}
		changed := b.changed
		n.mu.Unlock()
		if until.IsZero() {
			<-changed
		} else {
			timer := time.NewTimer(until.Sub(now))
			select {
			case <-changed:
			case <-timer.C:
			}
			timer.Stop()
		}
		n.mu.Lock()
	}
}

func (b *inbox[T]) pop() { b.queue = b.queue[1:] }

// setDeadline is called without mu.
func (b *inbox[T]) setDeadline(n *Network, t time.Time) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	b.deadline = t
	b.wake()
	return nil
}
