package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// site is a server that is written to by hand, and a pool that asks it.
type site struct {
	t              *testing.T
	pool           *Pool
	addr           string
	dials, pending atomic.Int32
	closed         chan struct{} // a value for each connection that has ended
}

// newSite calls answer for each request, with its number on its connection from 0 on.
func newSite(t *testing.T, idle time.Duration, answer func(c net.Conn, n int, r *http.Request)) *site {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, addr: l.Addr().String(), closed: make(chan struct{}, 10_000)}
	s.pool = NewPool(PoolConfig{MaxIdle: 4, IdleTimeout: idle, MaxHeaderBytes: 8 << 10, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		s.dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, addr)
	}})
	t.Cleanup(func() {
		l.Close()
		s.pool.CloseIdleConnections()
		if n := s.pending.Load(); n != 0 {
			t.Errorf("%d exchanges are not done", n)
		}
	})
	serve := func(c net.Conn) {
		defer func() { c.Close(); s.closed <- struct{}{} }()
		for in, n := bufio.NewReader(c), 0; ; n++ {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			answer(c, n, r)
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serve(c)
		}
	}()
	return s
}

func (s *site) do(ctx context.Context, method, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://a.example"+path, nil)
	if err != nil {
		return nil, err
	}
	s.pending.Add(1)
	return s.pool.Do(s.addr, req, caller{ctx, &s.pending})
}

type caller struct {
	ctx     context.Context
	pending *atomic.Int32
}

func (c caller) Context() context.Context                { return c.ctx }
func (c caller) Interim(int, textproto.MIMEHeader) error { return nil }
func (c caller) Done()                                   { c.pending.Add(-1) }

// get returns the body, or "error".
func (s *site) get(method, path string) string {
	resp, err := s.do(s.t.Context(), method, path)
	if err != nil {
		return "error"
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "error"
	}
	return string(text)
}

// After each of these answers another request is sent. It gets its own answer, on the same connection only if that is safe.
func TestWhichConnectionsAreKept(t *testing.T) {
	const forged = "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nforged"
	for _, tt := range []struct {
		name, method, answer, want string
		hangUp                     bool
		dials                      int32
	}{
		{"a length", "GET", ok, "ok", false, 1},
		{"chunks", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nSum: 1\r\n\r\n", "a", false, 1},
		{"no content", "GET", "HTTP/1.1 204 No Content\r\n\r\n", "", false, 1},
		{"HEAD", "HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", "", false, 1},
		{"a pause", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no…k", "ok", false, 1},
		{"hints first", "GET", "HTTP/1.1 103 Early Hints\r\n\r\n" + ok, "ok", false, 1},
		{"told to close", "GET", "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", "", false, 2},
		{"HTTP/1.0", "GET", "HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n", "", false, 2},
		{"ended by the connection", "GET", "HTTP/1.1 200 OK\r\n\r\nall", "all", true, 2},
		{"closed in silence", "GET", ok, "ok", true, 2},
		{"more than its length", "GET", ok + forged, "ok", false, 2},
		{"a body for HEAD", "HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 44\r\n\r\n" + forged, "", false, 2},
		{"less than its length", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok", "error", true, 2},
		{"two lengths", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nok", "error", false, 2},
		{"a bad chunk", "GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n", "error", false, 2},
		{"a switch that nobody asked for", "GET", "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n", "error", false, 2},
		{"no status", "GET", "HTTP/1.1 099 Odd\r\n\r\n", "error", false, 2},
		{"long headers", "GET", "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 9<<10) + "\r\nContent-Length: 0\r\n\r\n", "error", false, 2},
		{"hints without end", "GET", strings.Repeat("HTTP/1.1 103 Early Hints\r\n\r\n", 400) + ok, "error", false, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newSite(t, time.Hour, func(c net.Conn, _ int, r *http.Request) {
				if r.URL.Path == "/next" {
					io.WriteString(c, ok)
					return
				}
				first, rest, pause := strings.Cut(tt.answer, "…")
				if io.WriteString(c, first); pause {
					time.Sleep(3 * patience)
					io.WriteString(c, rest)
				}
				if tt.hangUp {
					c.Close()
				}
			})
			if first, next := s.get(tt.method, "/"), s.get("GET", "/next"); first != tt.want || next != "ok" || s.dials.Load() != tt.dials {
				t.Errorf("%q, then %q, on %d connections; want %q on %d", first, next, s.dials.Load(), tt.want, tt.dials)
			}
		})
	}
}

func TestWhatComesOnAnIdleConnectionIsNobodysAnswer(t *testing.T) {
	conns := make(chan net.Conn, 2)
	s := newSite(t, time.Hour, func(c net.Conn, _ int, _ *http.Request) { io.WriteString(c, ok); conns <- c })
	s.get("GET", "/")
	io.WriteString(<-conns, "HTTP/1.1 408 Request Timeout\r\nContent-Length: 4\r\n\r\nlate")
	kept := s.pool.idle[s.addr][0]
	kept.socket.SetDeadline(time.Time{})
	if _, err := kept.socket.Read(make([]byte, 1)); err != nil { // so it has arrived
		t.Fatal(err)
	}
	if got := s.get("GET", "/"); got != "ok" || s.dials.Load() != 2 {
		t.Errorf("%q, on %d connections", got, s.dials.Load())
	}
}

// A request is sent again only from a kept connection on which nothing came, and only once.
func TestWhatIsSentAgain(t *testing.T) {
	for _, tt := range []struct {
		name, last string // what the server writes before it hangs up
		kept, ever bool   // a connection is kept; new ones fail too
		want       string
		asked      int32
	}{
		{"closed as the request came", "", true, false, "ok", 2},
		{"a request that ends every connection", "", true, true, "error", 2},
		{"a new connection", "", false, true, "error", 1},
		{"half an answer", "HTTP/1.1 2", true, false, "error", 1},
	} {
		var asked atomic.Int32
		s := newSite(t, time.Hour, func(c net.Conn, n int, r *http.Request) {
			if r.URL.Path == "/" && asked.Add(1) > 0 && (n > 0 || tt.ever) {
				io.WriteString(c, tt.last)
				c.Close()
			}
			io.WriteString(c, ok)
		})
		if tt.kept {
			s.get("GET", "/first")
		}
		if got := s.get("GET", "/"); got != tt.want || asked.Load() != tt.asked {
			t.Errorf("%s: %q, asked %d times", tt.name, got, asked.Load())
		}
	}
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "CONNECT", "get"} {
		if Takes(&http.Request{Method: method, Host: "a.example"}) {
			t.Errorf("%s could be sent twice", method)
		}
	}
}

// A client that leaves, before the answer or in it, takes the server's connection with it.
func TestCancellation(t *testing.T) {
	arrived := make(chan struct{}, 1)
	s := newSite(t, time.Hour, func(c net.Conn, _ int, r *http.Request) {
		if r.URL.Path == "/silent" {
			arrived <- struct{}{}
			return
		}
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n")
	})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-arrived; cancel() }()
	if _, err := s.do(ctx, "GET", "/silent"); err == nil {
		t.Error("an answer from nowhere")
	}
	<-s.closed
	for _, read := range []bool{true, false} {
		ctx, cancel := context.WithCancel(t.Context())
		resp, err := s.do(ctx, "GET", "/begun")
		if err != nil {
			t.Fatal(err)
		}
		if read {
			cancel()
			if _, err := io.ReadAll(resp.Body); !errors.Is(err, net.ErrClosed) {
				t.Errorf("the body ends with %v", err)
			}
		}
		resp.Body.Close()
		<-s.closed
		cancel()
	}
}

// Nothing in a request makes two of it, or gives it a body.
func TestOneRequestIsOne(t *testing.T) {
	got := make(chan *http.Request, 9)
	s := newSite(t, time.Hour, func(c net.Conn, _ int, r *http.Request) { got <- r; io.WriteString(c, ok) })
	const hidden = "\r\n\r\nGET /hidden HTTP/1.1\r\nHost: a.example"
	for name, change := range map[string]func(*http.Request){
		"method": func(r *http.Request) { r.Method += hidden },
		"host":   func(r *http.Request) { r.Host += hidden },
		"path":   func(r *http.Request) { r.URL.Opaque = "/a HTTP/1.1" + hidden },
		"query":  func(r *http.Request) { r.URL.RawQuery = "a HTTP/1.0" },
		"value":  func(r *http.Request) { r.Header["A"] = []string{"1" + hidden} },
		"name":   func(r *http.Request) { r.Header["A: 1"+hidden] = []string{"1"} },
		"length": func(r *http.Request) { r.Header.Set("Content-Length", "9") },
		"chunks": func(r *http.Request) { r.Header.Set("Transfer-Encoding", "chunked") },
	} {
		req := &http.Request{Method: "GET", Host: "a.example", URL: &url.URL{Path: "/"}, Header: http.Header{}}
		if change(req); !Takes(req) {
			continue
		}
		s.pending.Add(1)
		resp, err := s.pool.Do(s.addr, req, caller{t.Context(), &s.pending})
		if err == nil {
			io.Copy(io.Discard, resp.Body)
		} else if !errors.Is(err, errTarget) {
			t.Errorf("%s: %v", name, err)
		}
		for s.get("GET", "/"); len(got) > 0; {
			if r := <-got; r.RequestURI != "/" || r.ContentLength != 0 {
				t.Errorf("%s: the server got %s, with %d bytes", name, r.RequestURI, r.ContentLength)
			}
		}
	}
}

func TestIdleConnectionsEnd(t *testing.T) {
	s := newSite(t, 20*time.Millisecond, func(c net.Conn, _ int, _ *http.Request) { io.WriteString(c, ok) })
	for range 2 {
		s.get("GET", "/")
		<-s.closed
		s.pool.mu.Lock()
		if len(s.pool.idle) > 0 || s.pool.sweep != nil {
			t.Errorf("at rest the pool has %v, and the timer %v", s.pool.idle, s.pool.sweep)
		}
		s.pool.mu.Unlock()
	}
}

// Among clients that leave at any moment, each of the others gets its own answer.
func TestAnswersAreNotMixedUp(t *testing.T) {
	s := newSite(t, 5*time.Millisecond, func(c net.Conn, _ int, r *http.Request) {
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", len(r.URL.Path))
		io.WriteString(c, r.URL.Path)
	})
	var all sync.WaitGroup
	for client := range 8 {
		all.Go(func() {
			for i := range 200 {
				path := fmt.Sprintf("/%d/%d", client, i)
				if got := s.get("GET", path); got != path {
					t.Errorf("%s got %q", path, got)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*time.Microsecond)
				if resp, err := s.do(ctx, "GET", "/left"); err == nil {
					resp.Body.Read(make([]byte, i%8))
					resp.Body.Close()
				}
				cancel()
			}
		})
	}
	all.Wait()
}
