package apiserver

import (
	"bufio"
	"context"
	"net"
	"net/http"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/rundigitalplatform/rookery/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/apiserver/signout"
	"github.com/rundigitalplatform/rookery/internal/accounts"
)

// withSessionLifetime ends a browser's watches, logs and shells with its session. Work that the daemon does in the
// user's name goes on, so that signing out leaves nothing half done.
func (s *Server) withSessionLifetime(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := request.UserFrom(r.Context())
		if info, ok := request.RequestInfoFrom(r.Context()); ok && longRunning(r, info) && !isInProcess(r) {
			s.whileSignedIn(caller, h).ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// whileSignedIn cancels a request, and closes a connection that it has upgraded, when the caller's session is ended or
// expires. For a caller without a session it is h.
func (s *Server) whileSignedIn(caller user.Info, h http.Handler) http.Handler {
	shown, ok := authentication.SessionOf(caller)
	if !ok {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signedIn, end := context.WithDeadline(context.Background(), shown.Expires)
		defer end()
		endAfter := func(err error) {
			if err != nil && signedIn.Err() == nil {
				s.cfg.Logger.Debug("a stream is closed, because its session cannot be followed", "err", err)
			}
			end()
		}
		go func() { endAfter(s.ended.Await(signedIn, signout.Session{User: caller.GetName(), ID: shown.ID})) }()
		if accounts.ByPassword(shown.ID) {
			go func() { endAfter(s.users.AwaitOutdated(signedIn, caller.GetName(), shown.ID)) }()
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		context.AfterFunc(signedIn, cancel)
		if httpstream.IsUpgradeRequest(r) {
			w = closingWriter{ResponseWriter: w, life: signedIn}
		}
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// closingWriter closes a hijacked connection when life ends: the proxies of exec and attach heed no context. It has no
// Unwrap method, by which Kubernetes' WebSocket handlers would get past it.
type closingWriter struct {
	http.ResponseWriter
	life context.Context
}

// Hijack implements [http.Hijacker].
func (w closingWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		context.AfterFunc(w.life, func() { conn.Close() })
	}
	return conn, buffered, err
}

// Flush implements [http.Flusher].
func (w closingWriter) Flush() {
	if flusher, ok := w.ResponseWriter.(http.Flusher); ok {
		flusher.Flush()
	}
}

// CloseNotify exists because Kubernetes' response writers keep a Hijacker reachable only together with it.
func (closingWriter) CloseNotify() <-chan bool { return make(chan bool) }
