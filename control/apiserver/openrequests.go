package apiserver

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/revocation"
	"github.com/rundigitalplatform/rookery/control/apiserver/signout"
)

var errSessionEnded = errors.New("the session has ended: sign in again")

// withRevocation ends watches, logs, shells and port-forwards with the session or the right that has opened them.
func (s *Server) withRevocation(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := request.UserFrom(r.Context())
		if info, ok := request.RequestInfoFrom(r.Context()); ok && longRunning(r, info) && !isInProcess(r.Context()) {
			s.whileAllowed(caller, cutStream, h).ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// cutter has h answer a request, and cuts that off when life ends.
type cutter func(life context.Context, h http.Handler, w http.ResponseWriter, r *http.Request)

// whileAllowed cuts a request off when the caller's session ends, when RBAC takes back anything that it has allowed
// inside h, or as [Server.ConfirmUser] says. For peers and system:masters without a session it is h.
func (s *Server) whileAllowed(caller user.Info, cut cutter, h http.Handler) http.Handler {
	shown, hasSession := authentication.SessionOf(caller)
	needsNoRole := func(group string) bool { return group == user.SystemPrivilegedGroup || group == user.NodesGroup }
	if caller == nil || !hasSession && slices.ContainsFunc(caller.GetGroups(), needsNoRole) {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, open, err := s.open.Track(r.Context())
		if err != nil {
			s.fail(w, r, apierrors.NewServiceUnavailable(err.Error()))
			return
		}
		defer open.End(nil)
		if hasSession {
			s.endWithSession(open, caller.GetName(), shown)
		}
		cut(open.Life, h, w, r.WithContext(ctx))
	})
}

func (s *Server) endWithSession(open *revocation.Request, name string, shown authentication.Shown) {
	signedIn, cancel := context.WithDeadline(open.Life, shown.Expires)
	endAfter := func(err error) {
		if err != nil && signedIn.Err() == nil {
			s.cfg.Logger.Debug("a stream is closed, because its session cannot be followed", "err", err)
		}
		open.End(errSessionEnded)
		cancel()
	}
	go func() { endAfter(s.ended.Await(signedIn, signout.Session{User: name, ID: shown.ID})) }()
	if accounts.ByPassword(shown.ID) {
		go func() { endAfter(s.users.AwaitOutdated(signedIn, name, shown.ID)) }()
	}
}

// cutStream cancels the request, and closes a connection that it has upgraded.
func cutStream(life context.Context, h http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(life, cancel)
	if httpstream.IsUpgradeRequest(r) {
		w = closingWriter{ResponseWriter: w, life: life}
	}
	h.ServeHTTP(w, r.WithContext(ctx))
}

// cutDownload is cutStream for a handler that may heed no context, and whose answer must not look complete.
func cutDownload(life context.Context, h http.Handler, w http.ResponseWriter, r *http.Request) {
	if cutStream(life, h, closingWriter{ResponseWriter: w, life: life}, r); life.Err() != nil {
		panic(http.ErrAbortHandler)
	}
}

// cutUpload fails the rest of the request's body. Work on a body that has arrived whole goes on, so that signing out
// leaves nothing half done.
func cutUpload(life context.Context, h http.Handler, w http.ResponseWriter, r *http.Request) {
	if r.ContentLength != 0 {
		r.Body = failingBody{ReadCloser: r.Body, life: life}
	}
	h.ServeHTTP(w, r)
}

// failingBody hands out nothing that arrives after life has ended.
type failingBody struct {
	io.ReadCloser
	life context.Context
}

func (b failingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if why := context.Cause(b.life); why != nil {
		return 0, apierrors.NewForbidden(schema.GroupResource{}, "", why)
	}
	return n, err
}

// closingWriter fails writes and closes a hijacked connection when life ends: the proxies of exec and attach heed no
// context. It has no Unwrap method, by which Kubernetes' WebSocket handlers would get past it.
type closingWriter struct {
	http.ResponseWriter
	life context.Context
}

func (w closingWriter) Write(p []byte) (int, error) {
	if why := context.Cause(w.life); why != nil {
		return 0, why
	}
	return w.ResponseWriter.Write(p)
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
