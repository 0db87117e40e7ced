package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// A relay passes a connection on to the TLS port of a third peer. Its dialler sends the length of that peer's name, in
// one byte, and the name. The relay answers one byte when it is through, or closes. TLS is from end to end.

// dialVia opens a connection to the peer's TLS port through a relay, without TLS.
func (p *Port) dialVia(ctx context.Context, relay, name string) (net.Conn, error) {
	conn, err := try(ctx, relay, p.unrelayed(relay), func(ctx context.Context, conn net.Conn) (*peerConn, error) {
		return p.secure(ctx, conn, relay, protocolRelay)
	})
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, conn.drop)()
	if _, err = conn.Write(append([]byte{byte(len(name))}, name...)); err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if err != nil {
		conn.drop()
		return nil, fmt.Errorf("%s does not relay to %s: %w", relay, name, err)
	}
	return conn, nil
}

// serveRelay returns when either end has closed.
func (p *Port) serveRelay(ctx context.Context, from *peerConn) {
	defer from.Close()
	to, err := p.onward(ctx, from)
	if err != nil {
		p.cfg.Log.Debug("a connection is not relayed", "from", from.name, "err", err)
		return
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { to.Close() })()
	if _, err := from.Write([]byte{0}); err != nil {
		return
	}
	p.wg.Go(func() {
		defer to.Close()
		_, _ = io.Copy(to, from) // the ends see in their TLS whether all has arrived
	})
	_, _ = io.Copy(from, to)
}

// onward dials the peer that the dialler of a relay names. It uses no further relay.
func (p *Port) onward(ctx context.Context, from *peerConn) (net.Conn, error) {
	defer time.AfterFunc(handshakeTimeout, from.drop).Stop()
	var size [1]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return nil, err
	}
	name := make([]byte, size[0])
	if _, err := io.ReadFull(from, name); err != nil {
		return nil, err
	}
	return try(ctx, string(name), p.unrelayed(string(name)), asItIs)
}
