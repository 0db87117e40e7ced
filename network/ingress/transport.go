package ingress

import (
	"context"
	"crypto/tls"
	"errors"
	"hash/maphash"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

const (
	// dialTimeout is for one endpoint: one lost SYN is not the end, and the client still waits when the next is tried.
	dialTimeout = 2 * time.Second
	// handshakeTimeout is for TLS, on either side of the proxy.
	handshakeTimeout = 5 * time.Second
	// maxTries bounds the endpoints that a request tries to reach.
	maxTries = 3
	// idleTimeout is how long a connection to an endpoint waits for the next request: less than what servers usually do.
	idleTimeout = 55 * time.Second
	// maxIdle is how many wait for one endpoint. With fewer than there are requests at a time, connections are made and
	// closed all the time.
	maxIdle = 128
	// maxResponseHeader bounds the headers of an endpoint's response, in bytes.
	maxResponseHeader = 256 << 10
)

var (
	errNoEndpoints = errors.New("no endpoint is ready")
	errTimeout     = errors.New("the endpoint did not answer in time")
)

// dialError is of a connection that was never made: the request went to nobody.
type dialError struct{ error }

func (e *dialError) Unwrap() error { return e.error }

// exchange is one request on its way.
type exchange struct {
	route    *route
	backend  *backend // nil: nobody is asked
	filters  []filters
	extras   *extras // nil: the route has none
	client   string  // address
	port     uint16  // that it connected to
	endpoint string  // that was asked last
	group    string  // its version, if the backend has shares
	tries    int
	answered func(*http.Response) // called when the response begins; may be nil
	late     func() bool          // the client has let its time to send the request pass; may be nil
	interim  relay.Interim
	upgraded bool // to another protocol

	sent     http.Header // by the client
	timeouts timeouts
}

type exchangeKey struct{}

// transport is a RoundTripper that sends requests to the endpoints of their exchange's
// backend. Another endpoint is tried only if no connection could be made.
type transport struct {
	seed   maphash.Seed
	source func(endpoint netip.Addr) netip.Addr
	conns  conns
	by     map[protocol]*http.Transport
	plain  *relay.Pool // for the requests by protocolHTTP that it takes

	mu       sync.Mutex
	trusting map[string]*http.Transport // for backends with a BackendTLSPolicy, by its key
}

func newTransport(source func(endpoint netip.Addr) netip.Addr) *transport {
	t := &transport{seed: maphash.MakeSeed(), source: source, by: map[protocol]*http.Transport{}, trusting: map[string]*http.Transport{}}
	for _, p := range []protocol{protocolHTTP, protocolHTTPS, protocolH2C} {
		t.by[p] = t.make(p, &tls.Config{InsecureSkipVerify: true})
	}
	t.plain = relay.NewPool(relay.PoolConfig{Dial: t.dial, MaxIdle: maxIdle, IdleTimeout: idleTimeout, MaxHeaderBytes: maxResponseHeader})
	return t
}

func (t *transport) make(p protocol, secure *tls.Config) *http.Transport {
	rt := &http.Transport{
		DialContext: t.dial, DisableCompression: true, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: idleTimeout,
		TLSHandshakeTimeout: handshakeTimeout, ExpectContinueTimeout: time.Second, MaxResponseHeaderBytes: maxResponseHeader,
	}
	switch p {
	case protocolH2C:
		rt.Protocols = new(http.Protocols)
		rt.Protocols.SetUnencryptedHTTP2(true)
	case protocolHTTPS:
		rt.TLSClientConfig = secure
		rt.ForceAttemptHTTP2 = true
	}
	return rt
}

// of is what speaks to a backend. What a BackendTLSPolicy says is checked for each connection, so each has connections of its
// own.
func (t *transport) of(b *backend) *http.Transport {
	if b.tls == nil {
		return t.by[b.protocol]
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	rt := t.trusting[b.tls.key]
	if rt == nil {
		rt = t.make(protocolHTTPS, b.tls.config())
		t.trusting[b.tls.key] = rt
	}
	return rt
}

// keep lets go of the connections of policies that no table names any more.
func (t *transport) keep(used map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, rt := range t.trusting {
		if !used[key] {
			rt.CloseIdleConnections()
			delete(t.trusting, key)
		}
	}
}

func (t *transport) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout}
	if at, err := netip.ParseAddrPort(addr); err == nil {
		if from := t.source(at.Addr()); from.IsValid() {
			d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))
		}
	}
	conn, err := d.DialContext(ctx, network, addr)
	if errors.Is(err, syscall.EADDRNOTAVAIL) && d.LocalAddr != nil {
		d.LocalAddr = nil // this machine does not have it yet
		conn, err = d.DialContext(ctx, network, addr)
	}
	if err != nil {
		return nil, &dialError{err}
	}
	return t.conns.add(conn, addr), nil
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	x := req.Context().Value(exchangeKey{}).(*exchange)
	err = t.reach(req.Context(), x, func(ep *endpoint) error {
		resp, err = t.try(req, x, ep)
		return err
	})
	return resp, err
}

// reach calls try for one endpoint after the other of the exchange's backend, until no connection was the only problem.
func (t *transport) reach(ctx context.Context, x *exchange, try func(*endpoint) error) error {
	b := x.backend
	var tried []*endpoint
	err := errNoEndpoints
	for len(tried) < maxTries {
		ep := b.pick(t.seed, x.client, tried)
		if x.extras != nil && x.extras.prefer != nil && len(tried) == 0 {
			ep = x.extras.prefer
		}
		if ep == nil {
			break
		}
		tried = append(tried, ep)
		x.endpoint, x.tries = ep.addr, len(tried)
		if b.shares != nil {
			x.group = b.shares.of[ep]
		}
		err = try(ep)
		if _, unreached := errors.AsType[*dialError](err); !unreached || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// connect makes a connection to an endpoint, by TLS if the backend is to be spoken to so. done is for its end.
func (t *transport) connect(ctx context.Context, b *backend, client string) (to net.Conn, done func(), err error) {
	err = t.reach(ctx, &exchange{backend: b, client: client}, func(ep *endpoint) error {
		to, err = t.dial(ctx, "tcp", ep.addr)
		if err != nil {
			return err
		}
		ep.pending.Add(1)
		done = func() { ep.pending.Add(-1) }
		return nil
	})
	if err != nil || b.tls == nil {
		return to, done, err
	}
	secure := tls.Client(to, b.tls.config())
	within, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := secure.HandshakeContext(within); err != nil {
		to.Close()
		done()
		return nil, nil, err
	}
	return secure, done, nil
}

func (t *transport) close() {
	for _, rt := range t.by {
		rt.CloseIdleConnections()
	}
	t.plain.CloseIdleConnections()
	t.keep(nil)
}
