package ingress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// roundTrip is what a TCP handshake that has begun is given to end.
	roundTrip = 200 * time.Millisecond
	// firstRequest is how long a port that closes waits for clients that have sent no request yet. Browsers open
	// connections that they never use.
	firstRequest = time.Second
	// holdTimeout keeps [Config.HoldPorts] from delaying the stop.
	holdTimeout = 3 * time.Second
	// gatewaysTimeout is how long Ingresses wait at a start for Gateways that cannot be read.
	gatewaysTimeout = 20 * time.Second
)

// hold has the clients of the open ports wait for the next daemon. ctx has ended.
func (p *Proxy) hold(ctx context.Context) {
	var open []uint16
	p.mu.Lock()
	for port, listening := range p.listening {
		if listening {
			open = append(open, port)
		}
	}
	p.mu.Unlock()
	if p.cfg.HoldPorts == nil || len(open) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdTimeout)
	defer cancel()
	if err := p.cfg.HoldPorts(ctx, open); err != nil {
		p.cfg.Logger.Warn("clients of Ingresses are refused until the daemon is back", "err", err)
	}
}

// release ends the hold of the daemon before, as soon as each wanted port has been tried.
func (p *Proxy) release(ctx context.Context) error {
	if p.cfg.ReleasePorts == nil || p.released || !p.triedAll() {
		return nil
	}
	err := p.cfg.ReleasePorts(ctx)
	p.released = err == nil
	return err
}

func (p *Proxy) triedAll() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key := range p.ports.end {
		if _, tried := p.listening[key.port]; !tried {
			return false
		}
	}
	return true
}

// await returns when the Gateways have been read, if there are any: a port that opened before would answer 404 for
// their routes.
func (g *gateways) await(ctx context.Context) {
	if g.cfg.HasGateways != nil && g.cfg.HasGateways() {
		waitFor(gatewaysTimeout, func() bool { return g.kept.Load() != nil || ctx.Err() != nil })
	}
}

// newcomers are the connections of a server that have sent no request yet. The zero value has none.
type newcomers struct{ conns sync.Map }

// note is for [http.Server.ConnState].
func (n *newcomers) note(c net.Conn, state http.ConnState) {
	if state == http.StateNew {
		n.conns.Store(c, nil)
	} else {
		n.conns.Delete(c)
	}
}

func (n *newcomers) none() bool {
	for range n.conns.Range {
		return false
	}
	return true
}

// quiesce has a listener ignore new clients, and waits for the first request of those that it has answered. Closing it
// resets the connections in its backlog, and a server that shuts down drops a request that it has not read yet.
func (n *newcomers) quiesce(l net.Listener) error {
	if socket, ofKernel := l.(syscall.Conn); ofKernel {
		if err := ignoreSYN(socket); err != nil {
			return err
		}
	}
	time.Sleep(roundTrip)
	waitFor(firstRequest, n.none)
	return nil
}

func ignoreSYN(l syscall.Conn) error {
	const flags, syn = 13, 0x02 // in the TCP header, with which a socket's packets begin
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flags},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: ^uint32(0)},
	}
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		refused = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	})
	return errors.Join(err, refused)
}

// waitFor returns when done says so, or after the timeout.
func waitFor(timeout time.Duration, done func() bool) {
	for until := time.Now().Add(timeout); !done() && time.Now().Before(until); {
		time.Sleep(10 * time.Millisecond)
	}
}
