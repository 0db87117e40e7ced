package cluster

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/throttle"
)

const (
	// maxHandshakes at a time: each costs a goroutine and about 20 kB.
	maxHandshakes = 256
	// maxHandshakesFrom one address: one client cannot take all places.
	maxHandshakesFrom = 32
	// minHandshakesFrom one address begin however many others there are, so that no peer waits for strangers. The lobby
	// bounds their sum.
	minHandshakesFrom = 4
	// maxQueued connections wait for their handshake. Each costs a socket, and no goroutine.
	maxQueued = 2048
	// queueTimeout is when a client that waits has given up.
	queueTimeout = 30 * time.Second
)

// handshakes bounds the TLS handshakes under way. Further connections wait, in a queue for each address. It is safe
// for concurrent use.
type handshakes struct {
	capacity int // of all queues

	mu      sync.Mutex
	senders map[netip.Addr]*sender
	active  map[net.Conn]struct{}
	queued  int
	closed  bool
	serving sync.WaitGroup
}

// sender is an address with a handshake under way.
type sender struct {
	addr   netip.Addr
	active int
	queue  []arrival // the oldest first
}

type arrival struct {
	conn  net.Conn
	at    time.Time
	serve func(done func())
}

func newHandshakes(capacity int) *handshakes {
	return &handshakes{capacity: capacity, senders: map[netip.Addr]*sender{}, active: map[net.Conn]struct{}{}}
}

// add runs serve in a goroutine when it is the turn of conn, or closes conn. serve calls done once, when the handshake
// is over. If the queues are full, the longest loses its newest connection. It does not block.
func (h *handshakes) add(conn net.Conn, serve func(done func())) {
	var from netip.Addr
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		from = throttle.Sender(a.AddrPort().Addr())
	}
	h.change(func() []net.Conn {
		if h.closed {
			return []net.Conn{conn}
		}
		s := h.senders[from]
		if s == nil {
			s = &sender{addr: from}
			h.senders[from] = s
		}
		s.queue = append(s.queue, arrival{conn, time.Now(), serve})
		h.queued++
		dropped := h.advance(s)
		if h.queued > h.capacity {
			dropped = append(dropped, h.evict())
		}
		return dropped
	})
}

// change runs f under mu, and then closes the connections that it has dropped.
func (h *handshakes) change(f func() (dropped []net.Conn)) {
	h.mu.Lock()
	dropped := f()
	h.mu.Unlock()
	for _, conn := range dropped {
		conn.Close()
	}
}

// advance begins as many handshakes of a sender as there are places for. Under mu.
func (h *handshakes) advance(s *sender) (dropped []net.Conn) {
	for len(s.queue) > 0 && (s.active < minHandshakesFrom || s.active < maxHandshakesFrom && len(h.active) < maxHandshakes) {
		next := s.queue[0]
		s.queue = s.queue[1:]
		h.queued--
		if h.closed || time.Since(next.at) > queueTimeout {
			dropped = append(dropped, next.conn)
			continue
		}
		s.active++
		h.active[next.conn] = struct{}{}
		h.serving.Go(func() { next.serve(func() { h.finish(s, next.conn) }) })
	}
	if s.active == 0 {
		delete(h.senders, s.addr)
	}
	return dropped
}

func (h *handshakes) finish(s *sender, conn net.Conn) {
	h.change(func() []net.Conn {
		s.active--
		delete(h.active, conn)
		return h.advance(s)
	})
}

// evict takes the newest connection out of the longest queue. Under mu.
func (h *handshakes) evict() net.Conn {
	s := slices.MaxFunc(slices.Collect(maps.Values(h.senders)), func(a, b *sender) int { return len(a.queue) - len(b.queue) })
	newest := s.queue[len(s.queue)-1]
	s.queue = s.queue[:len(s.queue)-1]
	h.queued--
	return newest.conn
}

// close ends the handshakes, and with them their queues. It returns when each serve has.
func (h *handshakes) close() {
	h.change(func() []net.Conn {
		h.closed = true
		return slices.Collect(maps.Keys(h.active))
	})
	h.serving.Wait()
}
