package lobby

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// endless sends until it is closed.
type endless struct {
	net.Conn
	from   string
	closed bool
}

func (e *endless) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(e.from), 1))
}

func (e *endless) Close() error { e.closed = true; return nil }

func (e *endless) Read(p []byte) (int, error) {
	if e.closed {
		return 0, net.ErrClosed
	}
	return len(p), nil
}

func TestAFloodEndsItsOwnConnections(t *testing.T) { synctest.Test(t, flood) }

func flood(t *testing.T) {
	const room = 10 * seat
	l := New(room)
	honest, friend := l.Enter(&endless{from: "10.0.0.1"}), l.Enter(&endless{from: "fd00::1"})
	Admit(friend, func() bool { return true })

	var flood []net.Conn
	for i := range 100 {
		time.Sleep(barTime)
		flood = append(flood, l.Enter(&endless{from: fmt.Sprint("fd00::", i)}))
	}
	if l.Enter(&endless{from: "fd00::ffff"}) != nil {
		t.Error("it gets in again at once")
	}
	for i, conn := range flood {
		if closed := Unwrap(conn).(*endless).closed; closed != (i < 91) {
			t.Errorf("connection %d is closed: %v", i, closed)
		}
	}
	Admit(flood[99], func() bool { return false })
	if n, err := io.CopyN(io.Discard, flood[99], room); err == nil {
		t.Errorf("a stranger has sent %d bytes", n)
	}
	for conn, bytes := range map[net.Conn]int64{honest: seat, friend: 10 * room} {
		if _, err := io.CopyN(io.Discard, conn, bytes); err != nil {
			t.Errorf("%s: %v", conn.RemoteAddr(), err)
		}
	}
	for _, conn := range append(flood, honest, friend) {
		conn.Close()
	}
	if l.taken != 0 || len(l.guests) != 0 {
		t.Errorf("%d bytes and %d connections are left", l.taken, len(l.guests))
	}
}
