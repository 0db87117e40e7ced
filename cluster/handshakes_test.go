package cluster

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
)

// caller is a connection whose handshake lasts until it is closed.
type caller struct {
	net.Conn
	host   byte
	served atomic.Bool
	closed chan struct{}
	once   sync.Once
}

func (c *caller) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IP{10, 0, 0, c.host}} }

func (c *caller) Close() error { c.once.Do(func() { close(c.closed) }); return nil }

func arrive(h *handshakes, host byte, n int) (all []*caller) {
	for range n {
		c := &caller{host: host, closed: make(chan struct{})}
		h.add(c, func(done func()) { c.served.Store(true); <-c.closed; done() })
		all = append(all, c)
	}
	return all
}

// servedInTurn ends one handshake after the other, of which so many are under way at a time.
func servedInTurn(t *testing.T, all []*caller, atOnce int) {
	t.Helper()
	for i, c := range all {
		if synctest.Wait(); !c.served.Load() {
			t.Fatalf("connection %d is not served", i)
		}
		if i+atOnce < len(all) && all[i+atOnce].served.Load() {
			t.Fatalf("connection %d is served before its turn", i+atOnce)
		}
		c.Close()
	}
}

func TestConnectionsWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHandshakes(maxQueued)
		defer h.close()
		servedInTurn(t, arrive(h, 1, 1000), maxHandshakesFrom)
	})
}

func TestFullQueuesHoldUpNoOtherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHandshakes(maxQueued)
		defer h.close()
		var idle []*caller
		for host := range byte(10) {
			idle = append(idle, arrive(h, host, 300)...)
		}
		if h.queued != maxQueued {
			t.Errorf("%d connections wait", h.queued)
		}
		servedInTurn(t, arrive(h, 100, 20), minHandshakesFrom)
		h.close()
		for _, c := range idle {
			<-c.closed
		}
		if h.queued+len(h.senders)+len(h.active) != 0 {
			t.Errorf("%d connections of %d addresses are left", h.queued+len(h.active), len(h.senders))
		}
	})
}

func TestThePortQueuesAndHasSmallSegments(t *testing.T) {
	id := identitytest.New(t, "one")
	p := startPort(t, id, PortConfig{})
	var all []net.Conn
	for range 100 {
		c, err := net.Dial("tcp", p.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		all = append(all, c)
	}
	for _, c := range all[:99] {
		c.Close()
	}
	if err := tls.Client(all[99], &tls.Config{RootCAs: id.Pool(), ServerName: "127.0.0.1"}).Handshake(); err != nil {
		t.Fatal(err)
	}
	socket, err := all[99].(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if size, err := unix.GetsockoptInt(int(socket.Fd()), unix.IPPROTO_TCP, unix.TCP_MAXSEG); err != nil || size > 1220 {
		t.Errorf("segments have %d bytes: %v", size, err)
	}
}
