// Package front is where HTTP enters a peer: the server on the peer port, which divides requests among those who
// answer them, and the kubelet's port, for monitoring. Package access decides who may ask what.
package front

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/cluster/lobby"
)

// Server answers HTTP on connections that wait in a lobby until it is known who is there. All fields are required.
type Server struct {
	// Peer and User are errors unless a request is from a peer, witnesses included, or from a user of the API.
	Peer func(*tls.ConnectionState) (string, error)
	User func(*http.Request) (user.Info, error)
	Log  *slog.Logger // without a component
}

// Serve answers HTTP on connections until ctx ends, and closes the listener.
func (s *Server) Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	return s.serve(ctx, l, s.admitting(h))
}

// serve is Serve without the lobby.
func (s *Server) serve(ctx context.Context, l net.Listener, h http.Handler) error {
	srv := &http.Server{
		Handler: h,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    1 << 20,
		ErrorLog:          slog.NewLogLogger(s.Log.With("component", "http").Handler(), slog.LevelDebug),
	}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(l) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	// Watches and streams end with the API; what is left is cut after two seconds.
	grace, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := srv.Shutdown(grace); err != nil {
		err = srv.Close()
		<-ended
		return err
	}
	<-ended
	return nil
}

// connKey is where a request's context has its connection.
type connKey struct{}

// admitting lets a connection out of its lobby with the first request of a peer or a user.
func (s *Server) admitting(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lobby.Admit(r.Context().Value(connKey{}).(net.Conn), func() bool {
			_, err := s.Peer(r.TLS)
			if err != nil {
				_, err = s.User(r.Clone(r.Context())) // which takes the token out
			}
			return err == nil
		})
		h.ServeHTTP(w, r)
	})
}
