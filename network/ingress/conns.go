package ingress

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
)

// conns are open connections, those of clients or those to endpoints.
type conns struct {
	mu   sync.Mutex
	open map[*conn]struct{}
	none chan struct{} // closed when the last one is; nil: nobody waits
}

type conn struct {
	net.Conn
	addr string // of the endpoint
	of   *conns

	// The rest is of clients that speak TLS, until their first message has been read.
	hello []byte
	keeps bool // what is read, in hello
	mute  bool // nothing more is written: the connection is somebody else's
}

// NetConn is the connection that c wraps.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.keeps {
		c.hello = append(c.hello, b[:n]...)
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.mute {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// forget lets go of the first message: the connection stays with who has it.
func (c *conn) forget() { c.hello, c.keeps = nil, false }

// again is the connection from its beginning on. Who had it before cannot write to it any more.
func (c *conn) again() net.Conn {
	c.mute, c.keeps = true, false
	return &replayed{c.Conn, c.hello}
}

// replayed is a connection of which the beginning has been read already.
type replayed struct {
	net.Conn
	begin []byte
}

// NetConn is the connection that r wraps.
func (r *replayed) NetConn() net.Conn { return r.Conn }

// Read implements net.Conn.
func (r *replayed) Read(b []byte) (int, error) {
	if len(r.begin) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.begin)
	r.begin = r.begin[n:]
	return n, nil
}

// CloseWrite ends one direction, where that can be had.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// SyscallConn implements syscall.Conn.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := c.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

func (c *conns) add(raw net.Conn, addr string) *conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*conn]struct{}{}
	}
	made := &conn{Conn: raw, addr: addr, of: c}
	c.open[made] = struct{}{}
	return made
}

func (c *conn) Close() error {
	c.of.remove(c)
	return c.Conn.Close()
}

func (c *conns) remove(gone *conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, gone)
	if len(c.open) == 0 && c.none != nil {
		close(c.none)
		c.none = nil
	}
}

// cut closes the connections to endpoints of which gone says so: their machine is gone, nobody will.
func (c *conns) cut(gone func(addr string) bool) {
	c.mu.Lock()
	var all []*conn
	for conn := range c.open {
		if gone(conn.addr) {
			all = append(all, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range all {
		conn.Close()
	}
}

// end waits until all are closed, and closes what is left when ctx ends. Nobody adds any more.
func (c *conns) end(ctx context.Context) {
	c.mu.Lock()
	none := make(chan struct{})
	c.none = none
	if len(c.open) == 0 {
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	select {
	case <-none:
	case <-ctx.Done():
		c.cut(func(string) bool { return true })
	}
}

// listener notes the connections of clients.
type listener struct {
	net.Listener
	conns *conns
	tls   bool
}

func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := l.conns.add(raw, "")
	c.keeps = l.tls
	return c, nil
}
