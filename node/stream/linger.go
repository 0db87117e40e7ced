package stream

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"k8s.io/streaming/pkg/httpstream/wsstream"
)

// linger keeps a SPDY connection open after its command, until the client hangs up. A client that is still reading sends
// pings, and a closed socket would answer them with a reset, which discards the unread output and the exit code.
// Clients of the older WebSocket protocols send no pings, and wait for the server to close.
func linger(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if wsstream.IsWebSocketRequest(r) {
		return w
	}
	return lingeringWriter{w}
}

type lingeringWriter struct{ http.ResponseWriter }

// Hijack implements [http.Hijacker].
func (l lingeringWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(l.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	return lingeringConn{conn, sync.OnceValue(func() error {
		defer time.AfterFunc(idleTimeout, func() { conn.Close() }).Stop()
		_, _ = io.Copy(io.Discard, conn) // any error means that the client is gone
		return conn.Close()
	})}, buffered, nil
}

type lingeringConn struct {
	net.Conn
	close func() error
}

func (c lingeringConn) Close() error { return c.close() }
