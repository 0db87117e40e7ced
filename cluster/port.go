package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/lobby"
	"github.com/rundigitalplatform/rookery/cluster/reverse"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// Protocols between peers, by ALPN.
const (
	ProtocolRaft  = "rookery-raft"
	ProtocolStore = "rookery-store"
	// protocolLink is a connection that its dialler keeps, to be reached over it.
	protocolLink = "rookery-link"
	// protocolReach is the question whether the dialler can be dialled.
	protocolReach = "rookery-reach"
	// protocolRelay is a connection that is passed on to a third peer.
	protocolRelay = "rookery-relay"
)

const (
	// handshakeTimeout is what an honest client on a bad line needs at most; a
	// slow one is cut off after it.
	handshakeTimeout = 5 * time.Second
	// strangersBytes is the room of the lobby: HTTP/2 lets a client send 1 MiB before its first request is looked at.
	strangersBytes = 8 << 20
	// recheckInterval is how often open connections are checked against removals.
	recheckInterval = 5 * time.Second
)

// PortConfig is what a [Port] needs.
type PortConfig struct {
	Listen   string // host:port; "" means :6443
	Identity *identity.Identity
	// Allowed tells whether the peer with this key may still speak to us
	// ([Registry.Allowed]). It is called at every handshake and must not block. nil: all may.
	Allowed func(name, fingerprint string) bool
	// Recorded tells whether that is the key of a peer of that name ([Registry.Recorded]): it is one whoever has signed its
	// certificate, such as a CA that was exchanged while it was off. As Allowed; nil: none is.
	Recorded func(name, fingerprint string) bool
	// Resolve returns where the peer's TLS port is, the best guess first; see [Members.Resolve].
	Resolve func(name string) []string
	// Changed is called when [Port.Linked], [Port.Hidden] or [Port.Relay] has another answer. It must not
	// block. May be nil.
	Changed func()
	Log     *slog.Logger
	// Console returns the certificate for a browser, or nil for a client that is shown the peer's own. May be nil.
	Console func(*tls.ClientHelloInfo) *tls.Certificate
	// Alone refuses all other peers, and tells none that it has been removed. It is for a copy of a cluster that still runs.
	Alone bool
	// Sockets are the machine's; nil: the kernel's.
	Sockets sockets.Stack
}

// Port is the one TCP port of a peer: TLS, told apart by ALPN. Raft and store
// connections are between peers only, whose certificates are checked in the handshake;
// everything else (h2, http/1.1, none) goes to the API, where a client
// certificate is optional and is checked by whoever serves.
type Port struct {
	cfg        PortConfig
	ln         net.Listener
	lobby      *lobby.Lobby
	handshakes *handshakes
	tls        *tls.Config
	listeners  map[string]*demuxListener // by ALPN; "" is the API
	undialled  sync.Map                  // names of peers to which a direct dial has lately failed or been slow
	clones     atomic.Pointer[clones]    // nil without gossip

	mu      sync.Mutex
	conns   map[*peerConn]struct{} // open connections of peers
	links   map[string]*reverse.Caller
	sights  map[string]sight  // of peers that asked whether they can be dialled
	reaches chan struct{}     // places for questions whether a peer can be dialled
	relays  map[string]string // see [Port.Relay]
	closed  bool
	wg      sync.WaitGroup
}

// Listen takes the port; connections wait in the kernel until [Port.Run]. A port
// that another program has is an error with the cure.
func Listen(cfg PortConfig) (*Port, error) {
	if cfg.Listen == "" {
		cfg.Listen = fmt.Sprintf(":%d", DefaultPort)
	}
	cfg.Sockets = sockets.OrKernel(cfg.Sockets)
	ln, err := listenTCP(cfg.Sockets, cfg.Listen)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("port %s is in use by another program (perhaps Rookery runs already, or another Kubernetes): "+
			"stop it (see `ss -tlnp`), or choose another port: %w", cfg.Listen, err)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", cfg.Listen, err)
	}
	room, queued := strangersBytes, maxQueued
	if cfg.Identity.Witness() {
		room, queued = room/8, queued/8 // it has little memory, and no API
	}
	p := &Port{cfg: cfg, ln: ln, lobby: lobby.New(room), handshakes: newHandshakes(queued),
		listeners: make(map[string]*demuxListener), conns: make(map[*peerConn]struct{}),
		links: make(map[string]*reverse.Caller), sights: make(map[string]sight),
		reaches: make(chan struct{}, maxReaches), relays: make(map[string]string)}
	for _, proto := range []string{ProtocolRaft, ProtocolStore, ""} {
		p.listeners[proto] = newDemuxListener(ln.Addr())
	}
	p.tls = p.serverConfig()
	return p, nil
}

func (p *Port) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12, // for old API clients; peers need 1.3, see below
		NextProtos:     []string{ProtocolRaft, ProtocolStore, protocolLink, protocolReach, protocolRelay, "h2", "http/1.1"},
		GetCertificate: p.certificate,
		// Asked for, never demanded by crypto/tls: its check would look at dates.
		ClientAuth: tls.RequestClientCert,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if !betweenPeers(cs.NegotiatedProtocol) {
				return nil
			}
			if cs.Version < tls.VersionTLS13 {
				return errors.New("peers speak TLS 1.3")
			}
			if _, _, err := p.verifyPeer(&cs); err != nil && !p.removedAsks(&cs) {
				return err
			}
			return nil
		},
	}
}

func (p *Port) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if p.cfg.Console != nil && !slices.ContainsFunc(hello.SupportedProtos, betweenPeers) {
		if cert := p.cfg.Console(hello); cert != nil {
			return cert, nil
		}
	}
	return p.cfg.Identity.GetCertificate(hello)
}

func betweenPeers(protocol string) bool {
	return slices.Contains([]string{ProtocolRaft, ProtocolStore, protocolLink, protocolReach, protocolRelay}, protocol)
}

// verifyPeer returns the peer on the other side of a connection; it has not been removed.
func (p *Port) verifyPeer(cs *tls.ConnectionState) (name, fingerprint string, err error) {
	name, fingerprint, err = p.cfg.Identity.VerifyPeer(cs)
	if err = p.known(name, fingerprint, err); err != nil {
		return "", "", err
	}
	return name, fingerprint, nil
}

// known tells whether a peer may speak to us, after err of looking at its certificate.
func (p *Port) known(name, fingerprint string, err error) error {
	if errors.Is(err, identity.ErrForeign) && p.cfg.Recorded != nil && p.cfg.Recorded(name, fingerprint) {
		err = nil
	}
	if err != nil {
		return err
	}
	return p.check(name, fingerprint)
}

func (p *Port) check(name, fingerprint string) error {
	if p.cfg.Alone && fingerprint != p.cfg.Identity.Fingerprint() {
		return fmt.Errorf("%s is not heard: this machine is a copy of its cluster", name)
	}
	if p.cfg.Allowed != nil && !p.cfg.Allowed(name, fingerprint) {
		return fmt.Errorf("%s: %w", name, ErrRemoved)
	}
	return nil
}

// VerifyPeer is for HTTP handlers of paths between peers: who is on the other
// side of the request's connection, if it is a peer that has not been removed.
func (p *Port) VerifyPeer(cs *tls.ConnectionState) (name string, err error) {
	name, _, err = p.verifyPeer(cs)
	return name, err
}

// Addr is what the port listens on.
func (p *Port) Addr() net.Addr { return p.ln.Addr() }

// Listener gives the connections of a protocol between peers ([ProtocolRaft],
// [ProtocolStore]), and of the API for any other name. Closing it refuses that protocol only.
func (p *Port) Listener(protocol string) net.Listener {
	if l, ok := p.listeners[protocol]; ok {
		return l
	}
	return p.listeners[""]
}

// API gives the connections for an http.Server's Serve. They are *tls.Conn
// with the handshake done, so that HTTP/2 works by ALPN. The server sets ReadHeaderTimeout and IdleTimeout itself,
// and calls [lobby.Admit] for clients that it knows.
func (p *Port) API() net.Listener { return p.listeners[""] }

// Run accepts connections until ctx ends, and returns when all of its goroutines
// are gone and every connection between peers is closed. API connections are the http.Server's to close.
func (p *Port) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { p.ln.Close() })
	defer stop()
	p.wg.Go(func() { p.recheck(ctx) })
	err := p.accept(ctx)
	p.shutdown()
	p.wg.Wait()
	return err
}

func (p *Port) accept(ctx context.Context) error {
	for {
		conn, err := p.ln.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				conn.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", p.ln.Addr(), err)
		case err != nil: // out of file descriptors, most likely: wait for some to come back
			p.cfg.Log.Error("connection not accepted", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
			continue
		}
		p.handshakes.add(conn, func(done func()) {
			if guest := p.lobby.Enter(conn); guest != nil { // only now: a queue would fill the lobby
				p.serve(ctx, guest, done)
			} else {
				done()
			}
		})
	}
}

// take serves a connection that came over a kept one, in its turn. It does not block.
func (p *Port) take(ctx context.Context, conn net.Conn) {
	p.handshakes.add(conn, func(done func()) { p.serve(ctx, conn, done) })
}

// serve calls done after the handshake, and hands the connection to its protocol.
func (p *Port) serve(ctx context.Context, conn net.Conn, done func()) {
	tc := tls.Server(conn, p.tls)
	err := conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if err == nil {
		err = redirectPlainHTTP(conn)
	}
	if err == nil {
		err = tc.HandshakeContext(ctx)
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	done()
	if err != nil {
		p.cfg.Log.Debug("handshake failed", "from", conn.RemoteAddr(), "err", err)
		conn.Close()
		return
	}
	cs := tc.ConnectionState()
	if !betweenPeers(cs.NegotiatedProtocol) {
		p.listeners[""].deliver(ctx, tc)
		return
	}
	name, fp, err := p.verifyPeer(&cs)
	if err != nil { // it is removed
		if p.removedAsks(&cs) {
			p.tellRemoved(tc)
		}
		conn.Close()
		return
	}
	lobby.Admit(conn, func() bool { return true })
	switch pc := p.track(tc, name, fp); cs.NegotiatedProtocol {
	case protocolLink:
		p.serveLink(ctx, pc)
	case protocolReach:
		p.serveReach(ctx, pc)
	case protocolRelay:
		p.serveRelay(ctx, pc)
	default:
		p.listeners[cs.NegotiatedProtocol].deliver(ctx, pc)
	}
}
