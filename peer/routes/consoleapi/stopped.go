package consoleapi

import (
	"io"
	"net/http"
	"path"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// Stopped serves the exit code and the log of a stopped container whose pod is gone. Only the peer that keeps its
// writable layer has them.
type Stopped struct {
	// Allowed is [caller.Caller.Allowed].
	Allowed func(*http.Request, authorizationv1.ResourceAttributes) error
	// Nodes tells a peer that was removed from one that does not answer.
	Nodes corelisters.NodeLister
	// Do sends a request to a peer, as for [peerhttp.Named].
	Do func(peer string, _ *http.Request) (*http.Response, error)
}

// Register adds the routes to mux.
func (ro Stopped) Register(mux *http.ServeMux) {
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/stopped/{peer}/{uid}/{container}", ro.forward(""))
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/stopped/{peer}/{uid}/{container}/log", ro.forward("log"))
}

// forward asks the peer's agent for those who may get that subresource of all pods of the namespace.
func (ro Stopped) forward(subresource string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, err := ro.open(r, subresource)
		if err != nil {
			reply.JSON(w, nil, err)
			return
		}
		defer answer.Body.Close()
		w.Header().Set("Content-Type", answer.Header.Get("Content-Type"))
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if _, err := io.Copy(w, answer.Body); err != nil {
			panic(http.ErrAbortHandler) // so that a part does not look like the whole
		}
	}
}

func (ro Stopped) open(r *http.Request, subresource string) (*http.Response, error) {
	// The agent is asked with this peer's certificate, so no part of the path may lead elsewhere.
	for _, part := range []string{"namespace", "peer", "uid", "container"} {
		if len(validation.IsDNS1123Subdomain(r.PathValue(part))) > 0 {
			return nil, reply.BadRequest("%q is no valid %s", r.PathValue(part), part)
		}
	}
	namespace, peer := r.PathValue("namespace"), r.PathValue("peer")
	right := authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "get", Resource: "pods", Subresource: subresource}
	if err := ro.Allowed(r, right); err != nil {
		return nil, err
	}
	if _, err := ro.Nodes.Get(peer); err != nil { // a cache can only lack it
		return nil, reply.Errorf(http.StatusGone, "its peer %s has left the cluster, so that is lost", peer)
	}
	at := path.Join(apiserver.AgentPath, "stopped", namespace, r.PathValue("uid"), r.PathValue("container"), subresource)
	answer, err := peerhttp.Named(peer, ro.Do).Open(r.Context(), http.MethodGet, at+"?"+r.URL.Query().Encode(), nil)
	switch code := peerhttp.Status(err); {
	case err == nil:
		return answer, nil
	case code == 0:
		return nil, reply.Errorf(http.StatusBadGateway, "its peer %s does not answer (%w): see `rookery status`", peer, err)
	default:
		return nil, reply.Errorf(code, "%w", peerhttp.Plain(err))
	}
}
