package relay

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/textproto"
	"slices"
	"sync"
	"time"
)

// PoolConfig is what a [Pool] is made from. All of it is required.
type PoolConfig struct {
	// Dial makes a connection that implements [syscall.Conn]. Its errors are returned as they are, unless ctx has ended.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// MaxIdle is how many connections to one address are kept, IdleTimeout for how long.
	MaxIdle     int
	IdleTimeout time.Duration
	// MaxHeaderBytes bounds the headers of a response, with those of the informational ones before it.
	MaxHeaderBytes int
}

// Pool sends the simplest and most frequent requests by HTTP/1.1 without TLS, on connections that it keeps. It writes and reads
// in the caller's goroutine, where [http.Transport] has two more for each connection and hands every request between them.
// It is safe for concurrent use.
type Pool struct {
	cfg     PoolConfig
	buffers sync.Pool // of *buffers: an idle connection has none

	mu    sync.Mutex
	idle  map[string][]*conn // by address, the one that was used last at the end
	sweep *time.Timer        // nil: none is due
}

// NewPool makes one without connections.
func NewPool(cfg PoolConfig) *Pool { return &Pool{cfg: cfg, idle: map[string][]*conn{}} }

// Caller is who has a request sent. Its methods are called by the goroutine that calls [Pool.Do] or reads the body.
type Caller interface {
	// Context is the request's, or one that ends sooner. It is asked for only when the exchange needs a new connection or
	// has lasted for 20 ms, so it may be made then.
	Context() context.Context
	// Interim gets the informational responses.
	Interim(code int, header textproto.MIMEHeader) error
	// Done is called once, when the exchange is over, also after an error.
	Done()
}

// Do sends a request that [Takes] allows to addr. If a kept connection ends before the first byte of a response, the request is
// sent once more, on a new one. The caller closes the response's body, in the goroutine that reads it.
func (p *Pool) Do(addr string, req *http.Request, caller Caller) (resp *http.Response, err error) {
	defer func() {
		if err != nil {
			caller.Done()
		}
	}()
	target, err := targetOf(req)
	if err = cmp.Or(err, req.Context().Err()); err != nil {
		return nil, err
	}
	if c := p.take(addr); c != nil {
		if resp, err = c.exchange(req, target, caller); err == nil || c.heard {
			return resp, err
		}
	}
	ctx := caller.Context()
	c, err := p.dial(ctx, addr)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return c.exchange(req, target, caller)
}

// take returns a kept connection that is still good, or nil.
func (p *Pool) take(addr string) *conn {
	for {
		c := p.pop(addr)
		if c == nil || c.quiet() {
			return c
		}
		c.close()
	}
}

func (p *Pool) pop(addr string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.idle[addr]
	if len(all) == 0 {
		return nil
	}
	c := all[len(all)-1]
	p.idle[addr] = slices.Delete(all, len(all)-1, len(all))
	return c
}

// keep takes a connection back, and returns false if there are enough.
func (p *Pool) keep(c *conn) bool {
	c.since = time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.idle[c.addr]
	if len(all) >= p.cfg.MaxIdle {
		return false
	}
	p.idle[c.addr] = append(all, c)
	if p.sweep == nil {
		p.sweep = time.AfterFunc(p.cfg.IdleTimeout, func() { p.closeOlder(p.cfg.IdleTimeout) })
	}
	return true
}

// CloseIdleConnections closes the connections that are kept now.
func (p *Pool) CloseIdleConnections() { p.closeOlder(0) }

// closeOlder closes what has been idle for so long. No timer runs while nothing is kept.
func (p *Pool) closeOlder(age time.Duration) {
	var old []*conn
	next := p.cfg.IdleTimeout
	p.mu.Lock()
	for addr, all := range p.idle {
		n := 0
		for n < len(all) && time.Since(all[n].since) >= age {
			n++
		}
		if old = append(old, all[:n]...); n == len(all) {
			delete(p.idle, addr)
			continue
		}
		next = min(next, p.cfg.IdleTimeout-time.Since(all[n].since))
		p.idle[addr] = slices.Delete(all, 0, n)
	}
	switch {
	case p.sweep == nil:
	case len(p.idle) > 0:
		p.sweep.Reset(next)
	default:
		p.sweep.Stop()
		p.sweep = nil
	}
	p.mu.Unlock()
	for _, c := range old {
		c.close()
	}
}
