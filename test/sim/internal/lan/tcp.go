package lan

import (
	"cmp"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// A segment is sent again after leastRTO, then twice as late each time, and given up after unacknowledged.
	leastRTO, mostRTO, unacknowledged = 200 * time.Millisecond, 2 * time.Minute, 15 * time.Minute
	// Package net has idle connections probed every keepAliveEvery, and ended after keepAliveProbes without an answer.
	keepAliveEvery, keepAliveProbes = 15 * time.Second, 9
)

// conn is one end of a TCP connection. All but stack, local and peer is guarded by the network's mu.
type conn struct {
	stack *Stack
	local netip.AddrPort
	peer  *conn

	in            inbox[segment]
	unsent        []segment // while the way is broken
	stalled       time.Time // since when there are some
	writeDeadline time.Time
	userTimeout   time.Duration
	failed        error // why the kernel has ended it
	probing       bool
}

// segment is data, or else the error with which reading ends.
type segment struct {
	data []byte
	end  error
}

// SetUserTimeout implements sockets.Stack.
func (s *Stack) SetUserTimeout(c net.Conn, d time.Duration) error {
	if c, ours := c.(*conn); ours {
		s.port.net.mu.Lock()
		defer s.port.net.mu.Unlock()
		c.userTimeout = d
	}
	return nil
}

func (c *conn) Read(b []byte) (int, error) {
	n := c.stack.port.net
	n.mu.Lock()
	defer n.mu.Unlock()
	s, err := c.in.await(c.stack)
	switch {
	case err != nil:
		return 0, c.fail("read", err)
	case s.end == io.EOF:
		return 0, io.EOF
	case s.end != nil:
		return 0, c.fail("read", s.end)
	}
	read := copy(b, s.data)
	if s.data = s.data[read:]; len(s.data) == 0 {
		c.in.pop()
	}
	return read, nil
}

func (c *conn) Write(b []byte) (int, error) {
	c.stack.port.net.mu.Lock()
	defer c.stack.port.net.mu.Unlock()
	switch {
	case c.in.closed:
		return 0, c.fail("write", net.ErrClosed)
	case c.failed != nil:
		return 0, c.fail("write", c.failed)
	case !c.writeDeadline.IsZero() && !time.Now().Before(c.writeDeadline):
		return 0, c.fail("write", os.ErrDeadlineExceeded)
	case len(b) > 0:
		c.send(segment{data: slices.Clone(b)})
	}
	return len(b), nil
}

func (c *conn) fail(op string, err error) error {
	if errno, is := err.(syscall.Errno); is {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) send(s segment) {
	if c.unsent = append(c.unsent, s); len(c.unsent) == 1 {
		c.stalled = time.Now()
		c.transmit(leastRTO)
	}
}

// transmit delivers what is unsent, or tries again after rto.
func (c *conn) transmit(rto time.Duration) {
	here, there := c.stack.port, c.peer.stack.port
	left := cmp.Or(c.userTimeout, unacknowledged) - time.Since(c.stalled)
	switch {
	case c.failed != nil:
	case c.stack.stalled:
		c.stalled = time.Now()
		c.after(leastRTO, func() { c.transmit(rto) })
	case here.reaches(there) && c.peer.gone():
		c.abort(syscall.ECONNRESET, 2*here.travel(there))
	case here.reaches(there):
		for _, s := range c.unsent {
			c.peer.in.put(s, here.travel(there))
		}
		c.unsent = nil
	case left <= 0:
		c.abort(syscall.ETIMEDOUT, 0)
	default:
		c.after(min(rto, left), func() { c.transmit(min(2*rto, mostRTO)) })
	}
}

// gone tells whether its kernel answers with a reset.
func (c *conn) gone() bool { return c.in.closed || c.failed != nil }

func (c *conn) abort(why error, after time.Duration) {
	c.failed, c.unsent = why, nil
	delete(c.stack.port.conns, c)
	if !c.in.closed {
		c.in.put(segment{end: why}, after)
	}
}

// keepAlive probes until the other end answers.
func (c *conn) keepAlive() {
	here, there := c.stack.port, c.peer.stack.port
	if c.probing || here.reaches(there) {
		return
	}
	c.probing = true
	began, patience := time.Now(), cmp.Or(c.userTimeout, keepAliveProbes*keepAliveEvery)
	var probe func()
	probe = func() {
		switch {
		case c.gone(), here.reaches(there) && (!c.peer.gone() || len(c.peer.unsent) > 0):
			c.probing = false
		case here.reaches(there):
			c.abort(syscall.ECONNRESET, 2*here.travel(there))
		case time.Since(began) >= keepAliveEvery+patience:
			c.abort(syscall.ETIMEDOUT, 0)
		default:
			c.after(keepAliveEvery, probe)
		}
	}
	c.after(keepAliveEvery, probe)
}

// after calls f later, with mu.
func (c *conn) after(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		c.stack.port.net.mu.Lock()
		defer c.stack.port.net.mu.Unlock()
		f()
	})
}

func (c *conn) Close() error {
	c.stack.port.net.mu.Lock()
	defer c.stack.port.net.mu.Unlock()
	if c.in.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	if c.in.closed {
		return
	}
	c.in.close()
	if c.stack.port.off {
		c.abort(net.ErrClosed, 0)
	} else if c.failed == nil {
		delete(c.stack.port.conns, c)
		c.send(segment{end: io.EOF})
	}
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer.local) }

func (c *conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error { return c.in.setDeadline(c.stack.port.net, t) }

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.stack.port.net.mu.Lock()
	defer c.stack.port.net.mu.Unlock()
	c.writeDeadline = t
	return nil
}
