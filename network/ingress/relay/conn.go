package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"syscall"
	"time"
)

// patience is how long an exchange runs before its context is watched: to watch one costs more than to parse a response, and
// most exchanges are over by then. So long at most the end of a context goes unnoticed.
const patience = 20 * time.Millisecond

var errLongHeaders = errors.New("the response's headers are too long")

// conn is a connection of a pool. It belongs to one exchange, or to the pool.
type conn struct {
	pool   *Pool
	addr   string
	socket net.Conn
	raw    syscall.RawConn
	since  time.Time // it is idle

	// These are made once, not for each request.
	close  func()
	probe  func(fd uintptr)
	probed error

	// The rest is of the exchange.
	*buffers
	caller Caller
	stop   func() bool // ends the watch of the caller's context, false if too late; nil: there is none yet
	left   int64       // bytes that may be read
	heard  bool        // a byte has come
}

type buffers struct {
	in  *bufio.Reader
	out *bufio.Writer
}

func (p *Pool) dial(ctx context.Context, addr string) (*conn, error) {
	socket, err := p.cfg.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &conn{pool: p, addr: addr, socket: socket, close: func() { socket.Close() }}
	var one [1]byte
	c.probe = func(fd uintptr) { _, c.probed = syscall.Read(int(fd), one[:]) }
	if c.raw, err = socket.(syscall.Conn).SyscallConn(); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// quiet tells, without waiting, whether the connection is open and nothing has come on it. Bytes that nobody asked for would be
// taken for the next client's response.
func (c *conn) quiet() bool { return c.raw.Control(c.probe) == nil && c.probed == syscall.EAGAIN }

// Read implements io.Reader.
func (c *conn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, errLongHeaders
	}
	p = p[:min(int64(len(p)), c.left)]
	n, err := c.socket.Read(p)
	if err != nil && c.watch(err) {
		n, err = c.socket.Read(p)
	}
	c.left, c.heard = c.left-int64(n), c.heard || n > 0
	return n, err
}

// Write implements io.Writer.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.socket.Write(p)
	if err != nil && c.watch(err) {
		more, err := c.socket.Write(p[n:])
		return n + more, err
	}
	return n, err
}

// watch has the end of the caller's context close the connection, if err is the end of patience. It tells whether to go on.
func (c *conn) watch(err error) bool {
	if c.stop != nil || !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.stop = context.AfterFunc(c.caller.Context(), c.close)
	_ = c.socket.SetDeadline(time.Time{}) // it fails if that has closed the socket already, which the next call tells
	return true
}

// exchange sends a request and reads the beginning of its response. After an error the connection is closed.
func (c *conn) exchange(req *http.Request, target string, caller Caller) (*http.Response, error) {
	var ok bool
	if c.buffers, ok = c.pool.buffers.Get().(*buffers); !ok {
		c.buffers = &buffers{bufio.NewReader(nil), bufio.NewWriter(nil)}
	}
	c.in.Reset(c)
	c.out.Reset(c)
	c.caller, c.left, c.heard = caller, int64(c.pool.cfg.MaxHeaderBytes), false
	if err := c.socket.SetDeadline(time.Now().Add(patience)); err != nil {
		c.release(false)
		return nil, err
	}
	// A server may answer and hang up before it has read all, if the headers are too long for it: that answer counts.
	sendErr := writeHead(c.out, req, target)
	resp, err := c.receive(req)
	if err != nil {
		c.release(false)
		return nil, errors.Join(sendErr, err)
	}
	c.left = math.MaxInt64
	reusable := !resp.Close && sendErr == nil
	if resp.Body == http.NoBody {
		c.release(reusable)
		caller.Done()
	} else {
		resp.Body = &pooledBody{body: resp.Body, conn: c, reusable: reusable}
	}
	return resp, nil
}

// receive reads responses until the final one.
func (c *conn) receive(req *http.Request) (*http.Response, error) {
	for {
		resp, err := http.ReadResponse(c.in, req)
		switch {
		case err != nil:
			return nil, fmt.Errorf("read the response: %w", err)
		case resp.StatusCode >= http.StatusOK:
			return resp, nil
		case resp.StatusCode < http.StatusContinue || resp.StatusCode == http.StatusSwitchingProtocols:
			return nil, fmt.Errorf("the status %d is no answer to this request", resp.StatusCode)
		}
		if err := c.caller.Interim(resp.StatusCode, textproto.MIMEHeader(resp.Header)); err != nil {
			return nil, err
		}
	}
}

// release ends the exchange. The connection is kept only if the response has been read to its end, and nothing follows it.
func (c *conn) release(reusable bool) {
	reusable = (c.stop == nil || c.stop()) && reusable && c.in.Buffered() == 0
	c.in.Reset(nil)
	c.out.Reset(nil)
	c.pool.buffers.Put(c.buffers)
	c.buffers, c.caller, c.stop = nil, nil, nil
	if !reusable || !c.pool.keep(c) {
		c.close()
	}
}

// pooledBody gives the connection back at its end. It never closes body, which would read all that is left.
type pooledBody struct {
	body     io.Reader
	conn     *conn
	reusable bool
	ended    error // not nil: conn is another's
}

func (b *pooledBody) Read(p []byte) (int, error) {
	if b.ended != nil {
		return 0, b.ended
	}
	n, err := b.body.Read(p)
	if err != nil {
		b.end(err)
	}
	return n, err
}

func (b *pooledBody) Close() error {
	if b.ended == nil {
		b.end(http.ErrBodyReadAfterClose)
	}
	return nil
}

func (b *pooledBody) end(err error) {
	b.ended = err
	defer b.conn.caller.Done()
	b.conn.release(b.reusable && err == io.EOF)
}
