// Package lobby bounds what strangers can cost a peer: it holds connections until they have shown who they are. When there are
// too many, or they have sent too much, the address that takes most loses one, and gets no new ones for a second. The same goes for
// one that sends too fast. So a flood ends its own connections, and not those of others.
// The peer port, gossip's port and the kubelet's have a lobby each.
package lobby

import (
	"crypto/tls"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/throttle"
)

// seat is what a connection counts as before it has sent anything, in bytes: a goroutine or two, and their buffers.
const seat = 16 << 10

// greeting is enough for a handshake and an ordinary request. These first bytes of a connection may come at any pace.
const greeting = 16 << 10

// barTime bounds the work of a flood, which would else take the processors from gossip: it fills the lobby once in this time.
const barTime = time.Second

// Lobby is safe for concurrent use.
type Lobby struct {
	room int

	mu     sync.Mutex
	guests []*guest // the oldest first
	taken  int
	barred map[netip.Addr]time.Time // since when
	pace   pace
}

// New returns a lobby whose connections may have sent so many bytes together.
func New(room int) *Lobby {
	return &Lobby{room: room, barred: map[netip.Addr]time.Time{}, pace: pace{}}
}

type guest struct {
	net.Conn
	lobby  *Lobby
	from   netip.Addr
	left   atomic.Bool
	taken  int    // guarded by lobby.mu
	paced  int    // the part of taken that counts for the pace; guarded likewise
	peeked []byte // for the next Read
}

// NetConn is the connection that g wraps.
func (g *guest) NetConn() net.Conn { return g.Conn }

// Enter returns the connection to use in the place of conn; nil: conn is refused, and closed.
func (l *Lobby) Enter(conn net.Conn) net.Conn {
	g := &guest{Conn: conn, lobby: l}
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		g.from = throttle.Sender(a.AddrPort().Addr())
	}
	l.mu.Lock()
	barred := time.Since(l.barred[g.from]) < barTime
	if !barred {
		l.guests = append(l.guests, g)
	}
	l.mu.Unlock()
	if barred {
		conn.Close()
		return nil
	}
	g.take(seat)
	return g
}

// Listener has all connections of inner enter. Each may be closed at any time until [Admit].
func (l *Lobby) Listener(inner net.Listener) net.Listener { return listener{inner, l} }

type listener struct {
	net.Listener
	lobby *Lobby
}

func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if conn = l.lobby.Enter(conn); conn != nil {
			return conn, nil
		}
	}
}

// Admit ends all limits for a connection, or the one below its TLS, if it is in a lobby and known says so.
func Admit(conn net.Conn, known func() bool) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if g, ok := conn.(*guest); ok && !g.left.Load() && known() {
		g.admit()
	}
}

// Unwrap is the connection that has entered; conn itself if none has.
func Unwrap(conn net.Conn) net.Conn {
	if g, ok := conn.(*guest); ok {
		return g.Conn
	}
	return conn
}

// Peek waits for the first byte of a connection, and leaves it to be read. It is 0 for one that has entered no lobby.
func Peek(conn net.Conn) (byte, error) {
	g, ok := conn.(*guest)
	if !ok {
		return 0, nil
	}
	first := make([]byte, 1)
	n, err := io.ReadFull(g, first)
	g.peeked = first[:n]
	return first[0], err
}

func (g *guest) Read(p []byte) (int, error) {
	if n := copy(p, g.peeked); n > 0 {
		g.peeked = nil
		return n, nil
	}
	n, err := g.Conn.Read(p)
	if !g.left.Load() {
		g.take(n)
	}
	return n, err
}

func (g *guest) Close() error {
	g.leave()
	return g.Conn.Close()
}

func (g *guest) leave() {
	g.lobby.mu.Lock()
	defer g.lobby.mu.Unlock()
	g.lobby.remove(g)
}

func (g *guest) admit() {
	g.lobby.mu.Lock()
	defer g.lobby.mu.Unlock()
	g.lobby.pace.refund(g.from, g.paced)
	g.paced = 0
	g.lobby.remove(g)
}

func (g *guest) take(bytes int) {
	l := g.lobby
	var out []*guest
	l.mu.Lock()
	if !g.left.Load() {
		g.taken += bytes
		l.taken += bytes
		if g.taken > seat+greeting {
			g.paced += bytes
			if !l.pace.add(g.from, bytes, l.room) {
				out = append(out, l.expel(g))
			}
		}
	}
	for l.taken > l.room {
		out = append(out, l.expel(l.greediest()))
	}
	l.mu.Unlock()
	for _, g := range out {
		g.Conn.Close() // who reads it hears of that
	}
}

// greediest is the oldest connection of the address that takes most. The caller holds mu, as for expel and remove.
func (l *Lobby) greediest() *guest {
	by := map[netip.Addr]int{}
	for _, g := range l.guests {
		by[g.from] += g.taken
	}
	return slices.MaxFunc(l.guests, func(a, b *guest) int { return by[a.from] - by[b.from] })
}

// expel bars the address of g, and returns g to be closed.
func (l *Lobby) expel(g *guest) *guest {
	l.remove(g)
	maps.DeleteFunc(l.barred, func(_ netip.Addr, since time.Time) bool { return time.Since(since) > barTime })
	l.barred[g.from] = time.Now()
	return g
}

func (l *Lobby) remove(g *guest) {
	if !g.left.Swap(true) {
		l.taken -= g.taken
		l.guests = slices.DeleteFunc(l.guests, func(other *guest) bool { return other == g })
	}
}
