package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rundigitalplatform/rookery/cluster/lobby"
	"github.com/rundigitalplatform/rookery/cluster/reverse"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// acceptAgain is the pause after a connection could not be taken: the process has
// too many files, which a loop would not cure.
const acceptAgain = 100 * time.Millisecond

// receiveBuffer is for bursts of packets, in bytes, as in memberlist's own transport. The
// kernel gives no more than net.core.rmem_max, and says nothing.
const receiveBuffer = 2 << 20

// streamsBytes bounds what all connections to here have sent. Memberlist reads up to 20 MB of each before it tries the key; the
// state of a thousand peers is 400 kB.
const streamsBytes = 2 << 20

// transport is memberlist's way to the network: UDP and TCP on one port, and to peers that
// cannot be dialled the connections that they keep. Memberlist's own makes a buffer of
// 64 kB for every packet, which is three quarters of the garbage of an idle peer; this one
// reads into one buffer and hands on copies.
type transport struct {
	stack   sockets.Stack
	udp     net.PacketConn
	tcp     net.Listener
	links   links // nil: none
	log     *slog.Logger
	hear    func(packet []byte) bool // takes what is not memberlist's
	packets chan *memberlist.Packet
	streams chan net.Conn
	closed  chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
	last    atomic.Pointer[time.Time] // when a packet came; nil: none has
}

// links are the connections that peers keep; [Port].
type links interface {
	Linked(name string) bool
	SendLinked(name string, packet []byte) bool
	DialLinked(ctx context.Context, name string, kind reverse.Kind) (net.Conn, error)
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// newTransport listens; the caller shuts it down. hear is given each datagram, and says whether it was meant for it.
func newTransport(cfg *MembersConfig, links links, hear func([]byte) bool) (*transport, error) {
	tcp, err := listenTCP(cfg.Sockets, cfg.Bind.String())
	if err != nil {
		return nil, fmt.Errorf("listen for gossip: %w", err)
	}
	udp, err := cfg.Sockets.ListenPacket(context.Background(), net.ListenConfig{}, "udp", cfg.Bind.String())
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen for gossip: %w", err), tcp.Close())
	}
	t := &transport{
		stack: cfg.Sockets, udp: udp, tcp: tcp, links: links, hear: hear, log: cfg.Log,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), closed: make(chan struct{}),
	}
	if err := enlarge(udp); err != nil {
		t.log.Warn("gossip has a small receive buffer; packets may be lost in a burst", "err", err)
	}
	t.wg.Go(t.receive)
	t.wg.Go(t.accept)
	return t, nil
}

// enlarge asks for less each time until the kernel accepts.
func enlarge(conn net.PacketConn) (err error) {
	c, ofKernel := conn.(*net.UDPConn)
	for size := receiveBuffer; ofKernel && size > 0; size /= 2 {
		if err = c.SetReadBuffer(size); err == nil {
			return nil
		}
	}
	return err
}

func (t *transport) receive() {
	buf := make([]byte, reverse.LargestPacket)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			t.log.Warn("gossip packet could not be read", "err", err)
			continue
		case n == 0, t.hear(buf[:n]):
			continue
		}
		t.packet(slices.Clone(buf[:n]), from)
	}
}

// packet hands on one that came.
func (t *transport) packet(b []byte, from net.Addr) {
	now := time.Now()
	t.last.Store(&now)
	select {
	case t.packets <- &memberlist.Packet{Buf: b, From: from, Timestamp: now}:
	case <-t.closed:
	}
}

// Silence is how long ago the last packet of gossip came from any peer; 0 if none ever has.
func (m *Members) Silence() time.Duration {
	if t := m.currentWay(); t != nil && t.last.Load() != nil {
		return time.Since(*t.last.Load())
	}
	return 0
}

// stream hands on a connection that was made to here.
func (t *transport) stream(conn net.Conn) {
	select {
	case t.streams <- conn:
	case <-t.closed:
		conn.Close()
	}
}

func (t *transport) accept() {
	strangers := lobby.New(streamsBytes).Listener(t.tcp)
	for {
		conn, err := strangers.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.log.Warn("gossip connection could not be taken", "err", err)
			select {
			case <-time.After(acceptAgain):
			case <-t.closed:
				return
			}
			continue
		}
		t.stream(conn)
	}
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// FinalAdvertiseAddr takes what it is given: it is always set.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("address for gossip: %w", err)
	}
	return addr.Unmap().AsSlice(), port, nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("gossip to %s: %w", addr, err)
	}
	_, err = t.udp.WriteTo(b, net.UDPAddrFromAddrPort(to))
	return time.Now(), err
}

// WriteToAddress does as WriteTo, unless the peer keeps a connection: its address may be nobody's, or
// another machine's.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if t.links != nil && to.Name != "" && t.links.SendLinked(to.Name, b) {
		return time.Now(), nil
	}
	return t.WriteTo(b, to.Addr)
}

// DialAddressTimeout keeps to the timeout whatever state a kept connection is in, as do writes to what it
// returns: gossip probes one peer after the other.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if t.links == nil || to.Name == "" || !t.links.Linked(to.Name) {
		return t.DialTimeout(to.Addr, timeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := t.links.DialLinked(ctx, to.Name, reverse.Gossip)
	if err == nil || ctx.Err() != nil {
		return conn, err
	}
	return t.stack.Dial(ctx, net.Dialer{}, "tcp", to.Addr) // the connection ends, or is needed no more
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.stack.Dial(context.Background(), net.Dialer{Timeout: timeout}, "tcp", addr)
}

// Shutdown returns when nothing listens any more. Idempotent.
func (t *transport) Shutdown() error {
	var err error
	t.once.Do(func() {
		close(t.closed)
		err = errors.Join(t.udp.Close(), t.tcp.Close())
	})
	t.wg.Wait()
	return err
}
