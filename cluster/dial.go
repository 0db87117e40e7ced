package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"
)

// dialTimeout bounds one try at one address; the deadline of ctx may be sooner.
const dialTimeout = 3 * time.Second

// ErrUnresolved says that nobody knows where a peer is.
var ErrUnresolved = errors.New("the address of the peer is not known")

// TLSConfig is for dialling the peer called name with our own certificate: the
// other side must be that peer, whatever its address, and not removed. Each
// call returns a new one; the caller sets NextProtos.
func (p *Port) TLSConfig(name string) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		ServerName:           "", // peers are told apart by the certificate alone, see VerifyConnection
		InsecureSkipVerify:   true,
		GetClientCertificate: p.cfg.Identity.GetClientCertificate,
		VerifyConnection: func(cs tls.ConnectionState) error {
			fp, err := p.cfg.Identity.VerifyServer(&cs, name)
			return p.known(name, fp, err)
		},
	}
}

// Dial opens a connection to the peer's TLS port for a protocol (ALPN): through its [Port.Relay], over the one
// that it keeps to here, if it does, then to each address that Resolve gives, until one answers.
// It blocks until the TLS handshake is done or ctx ends.
func (p *Port) Dial(ctx context.Context, name, protocol string) (net.Conn, error) {
	return try(ctx, name, p.ways(name), func(ctx context.Context, conn net.Conn) (net.Conn, error) {
		secured, err := p.secure(ctx, conn, name, protocol)
		if err == nil {
			secured.dialled.Store(true)
		}
		return secured, err
	})
}

// dialDirect is Dial without the connection that the peer keeps.
func (p *Port) dialDirect(ctx context.Context, name, protocol string) (*peerConn, error) {
	return try(ctx, name, p.direct(name), func(ctx context.Context, conn net.Conn) (*peerConn, error) {
		return p.secure(ctx, conn, name, protocol)
	})
}

// secure speaks TLS over a new connection, and closes it unless the peer is at its other end.
func (p *Port) secure(ctx context.Context, conn net.Conn, name, protocol string) (*peerConn, error) {
	conf := p.TLSConfig(name)
	conf.NextProtos = []string{protocol}
	tc := tls.Client(conn, conf)
	var err error
	if until, ok := ctx.Deadline(); ok { // over a connection that a peer keeps, a write ends by it only
		err = conn.SetDeadline(until)
	}
	if err == nil {
		err = tc.HandshakeContext(ctx)
	}
	cs := tc.ConnectionState()
	if err == nil && cs.NegotiatedProtocol != protocol {
		err = fmt.Errorf("dial %s: the other side does not speak %s", conn.RemoteAddr(), protocol)
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	var fp string
	if err == nil {
		fp, err = p.cfg.Identity.VerifyServer(&cs, name)
		err = p.known(name, fp, err)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return p.track(tc, name, fp), nil
}
