package apiserver

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"

	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"
)

// logBrokeKey is the context key of an *atomic.Bool, which is set when reading a log from its peer has failed.
type logBrokeKey struct{}

// withCompleteLogs aborts the response if a pod's log breaks off. Kubernetes' handler ignores that error, so a part of
// the log would look like all of it.
func withCompleteLogs(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if info, ok := request.RequestInfoFrom(r.Context()); !ok || info.Subresource != "log" || httpstream.IsUpgradeRequest(r) {
			h.ServeHTTP(w, r)
			return
		}
		var broke atomic.Bool
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), logBrokeKey{}, &broke)))
		if broke.Load() {
			_ = http.NewResponseController(w).Flush() // the client gets what has arrived, if it is still there
			panic(http.ErrAbortHandler)
		}
	})
}

// watchLog returns the transport for a request to an agent. For a log, it reports to [withCompleteLogs].
func watchLog(ctx context.Context, agent http.RoundTripper) http.RoundTripper {
	if broke, isLog := ctx.Value(logBrokeKey{}).(*atomic.Bool); isLog {
		return logTransport{agent, broke}
	}
	return agent
}

type logTransport struct {
	agent http.RoundTripper
	broke *atomic.Bool
}

// RoundTrip implements [http.RoundTripper].
func (t logTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.agent.RoundTrip(r)
	if err == nil && answer.StatusCode == http.StatusOK {
		answer.Body = logBody{answer.Body, t.broke}
	}
	return answer, err
}

type logBody struct {
	io.ReadCloser
	broke *atomic.Bool
}

func (b logBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		b.broke.Store(true)
	}
	return n, err
}
