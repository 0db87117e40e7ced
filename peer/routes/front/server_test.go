package front

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/peer/remote"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// serving has a peer answer HTTP on connections until the test ends.
func serving(t *testing.T, s *Server, l net.Listener, h http.Handler) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.serve(ctx, l, h) }()
	return func() {
		cancel()
		if err := <-done; err != nil && !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	}
}

// What peers ask each other over HTTP is for peers of this cluster only, and none of the others keeps them from asking.
func TestPeersOnly(t *testing.T) {
	id := identitytest.New(t, "one")
	good, removed, foreign := identitytest.Join(t, id, "good"), identitytest.Join(t, id, "removed"),
		identitytest.New(t, "good")
	cert, key, err := id.IssueClient("admin", []string{"system:masters"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	admin, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	port, err := cluster.Listen(cluster.PortConfig{Listen: "127.0.0.1:0", Identity: id, Log: log,
		Allowed: func(_, fingerprint string) bool { return fingerprint != removed.Fingerprint() }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- port.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	peers := &remote.Peers{Port: port, Records: cluster.NewRegistry(raftstore.NewMemory(), id.Settings())}
	guard := access.Config{
		Peer: func(r *http.Request) (string, error) { return peers.Verify(r.TLS) },
		User: func(*http.Request) (user.Info, error) {
			return &user.DefaultInfo{Groups: []string{"system:masters"}}, nil
		},
	}
	guarded := access.Guard(guard, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer serving(t, &Server{Log: log}, port.API(), guarded)()
	for _, tt := range []struct {
		name   string
		cert   *tls.Certificate
		header string
		want   int
	}{
		{"no certificate", nil, "", http.StatusForbidden},
		{"a peer of another cluster", foreign.Certificate(), "", http.StatusForbidden},
		{"a removed peer", removed.Certificate(), "", http.StatusForbidden},
		{"an administrator", &admin, "", http.StatusForbidden},
		{"too long a header", good.Certificate(), strings.Repeat("x", 1<<20+16<<10), http.StatusRequestHeaderFieldsTooLarge},
		{"a peer", good.Certificate(), "", http.StatusOK},
	} {
		t.Run(tt.name, func(t *testing.T) {
			conf := &tls.Config{RootCAs: id.Pool()}
			if tt.cert != nil {
				conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return tt.cert, nil }
			}
			transport := &http.Transport{TLSClientConfig: conf}
			defer transport.CloseIdleConnections()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+port.Addr().String()+lease.Path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("X-Long", tt.header)
			resp, err := (&http.Client{Transport: transport, Timeout: 30 * time.Second}).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if text, err := io.ReadAll(resp.Body); resp.StatusCode != tt.want || err != nil {
				t.Errorf("%s: %s, %v; want %d", resp.Status, text, err, tt.want)
			}
		})
	}
}

// A client that says nothing, or only half of it, is hung up on.
func TestSilentClients(t *testing.T) {
	for _, said := range []string{"", "GET / HTTP/1.1\r\nHost: a", "POST / HTTP/1.1\r\nHost: a\r\nX: "} {
		synctest.Test(t, func(t *testing.T) {
			l := &one{conns: make(chan net.Conn, 1)}
			defer serving(t, &Server{Log: slog.New(slog.DiscardHandler)}, l, http.NotFoundHandler())()
			near, far := net.Pipe()
			l.conns <- far
			if _, err := io.WriteString(near, said); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if _, err := io.ReadAll(near); err != nil || time.Since(began) > 15*time.Second {
				t.Errorf("after %q the connection ended after %s: %v", said, time.Since(began), err)
			}
		})
	}
}

// one is a listener for connections that a test makes.
type one struct{ conns chan net.Conn }

func (l *one) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *one) Close() error { close(l.conns); return nil }

func (l *one) Addr() net.Addr { return &net.TCPAddr{} }
