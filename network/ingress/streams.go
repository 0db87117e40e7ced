package ingress

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// stream is where a TLSRoute leads to: whole connections, by the name that clients ask for (SNI).
type stream struct {
	route string // NAMESPACE/NAME
	ends  bool   // TLS ends here
	parts *parts
	claim hosts.Claim
}

// addStream adds a TLSRoute's rule. Where two claim the same name, the older one has it.
func (b *builder) addStream(to *site, rule gateway.Rule, host string) {
	if to.stream == nil {
		to.stream = &stream{rule.Route, rule.Ends, b.parts(rule), rule.ClaimOn(host)}
	}
}

// stream is that for a name; nil: the connection is one with HTTP.
func (t *table) stream(name string) *stream {
	for s := range t.of(name) {
		if s.stream != nil && (t.shutFor(name)[s.stream.claim] || t.barredAt(name)[s.stream.claim.Namespace]) {
			return nil
		}
		if s.stream != nil || len(s.routes) > 0 || s.fallback != nil {
			return s.stream
		}
	}
	return nil
}

// streamAt is the stream for a name at a door, or at the ports that all share. raw: without one the connection is nobody's.
func (t *table) streamAt(door uint16, name string) (to *stream, raw bool) {
	if door == 0 {
		return t.stream(name), false
	}
	d := t.doors[door]
	l := d.listener(name)
	if l == nil {
		return nil, d != nil && d.raw()
	}
	return l.stream(name), l.raw
}

var (
	// errCarried ends the handshake of a connection that has been somebody else's.
	errCarried = errors.New("the connection was a TLSRoute's")
	errNoRoute = errors.New("no TLSRoute has this name")
)

// split is for [tls.Config]. It looks at the name that a client asks for, before anything is answered. If a TLSRoute has it,
// the connection is carried to its end here, and no HTTP server sees it.
func (h *handler) split(door uint16, certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		client, ok := hello.Conn.(*conn)
		if !ok {
			return nil, nil
		}
		t := h.table.Load()
		to, raw := t.streamAt(door, hostOf(hello.ServerName))
		switch {
		case to == nil && raw: // nobody answers, so no alert either
			client.again().Close()
			return nil, errNoRoute
		case to == nil:
			client.forget()
			d := t.doors[door]
			if d == nil || d.clients == nil {
				return nil, nil // as always
			}
			settings := d.settings(certificate)
			settings.NextProtos = []string{"h2", "http/1.1"}
			return settings, nil
		}
		if err := client.SetDeadline(time.Time{}); err != nil { // that of the handshake
			return nil, err
		}
		var from net.Conn = client.again()
		if to.ends {
			from = tls.Server(from, t.doors[door].settings(certificate))
		}
		if err := h.carry(hello.Context(), from, to); err != nil {
			h.cfg.Logger.Debug("a connection broke", "route", to.route, "client", addressOf(client.RemoteAddr().String()), "err", err)
		}
		client.Close()
		return nil, errCarried
	}
}

// carry copies between a client and an endpoint until one of them has ended.
func (h *handler) carry(ctx context.Context, client net.Conn, to *stream) error {
	if secure, ok := client.(*tls.Conn); ok {
		within, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		if err := secure.HandshakeContext(within); err != nil {
			return err
		}
	}
	part := to.parts.next()
	if part == nil || part.backend == nil {
		return errNoEndpoints
	}
	server, done, err := h.to.connect(ctx, part.backend, addressOf(client.RemoteAddr().String()))
	if err != nil {
		return err
	}
	defer done()
	defer server.Close()
	sent := make(chan error, 1)
	go func() {
		_, err := io.Copy(server, client)
		if half, ok := server.(interface{ CloseWrite() error }); ok && err == nil {
			err = half.CloseWrite() // it may still have something to say
		} else {
			server.Close()
		}
		sent <- err
	}()
	_, err = io.Copy(client, server)
	client.Close()
	return errors.Join(err, ignoreClosed(<-sent))
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
