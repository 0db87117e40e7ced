package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/util/flushwriter"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
)

// inspection serves a container's processes, its counters, its log with the streams apart, and an image of it, as
// subresources of pods. It passes authorized requests on to the pod's peer.
type inspection struct {
	// Client has the server's own rights.
	Client kubernetes.Interface
	// Agent sends a request without a body to the agent of a node, and returns its refusal as an error.
	Agent func(ctx context.Context, node, method, path string) (*http.Response, error)
	// IsAdmin tells whether a user is an administrator of the whole cluster.
	IsAdmin func(context.Context, user.Info) bool
	// Fail answers with an error's Status.
	Fail func(http.ResponseWriter, *http.Request, error)
}

// Register adds the subresources to mux.
func (s inspection) Register(mux *http.ServeMux) {
	mux.HandleFunc("GET "+dockerwire.TopPath("{namespace}", "{pod}"), func(w http.ResponseWriter, r *http.Request) {
		s.relay(w, r, "/top", nil)
	})
	mux.HandleFunc("GET "+dockerwire.StatsPath("{namespace}", "{pod}"), func(w http.ResponseWriter, r *http.Request) {
		s.relay(w, r, "/counters", nil)
	})
	mux.HandleFunc("POST "+dockerwire.CommitPath("{namespace}", "{pod}"), func(w http.ResponseWriter, r *http.Request) {
		switch caller, known := request.UserFrom(r.Context()); {
		case !known || !s.IsAdmin(r.Context(), caller): // a role in one namespace must not replace the images of all
			s.Fail(w, r, apierrors.NewForbidden(corev1.Resource("pods/commit"), r.PathValue("pod"),
				errors.New("all projects share a peer's images, so it takes the role cluster-admin in the whole cluster")))
		case r.URL.Query().Has("dryRun"):
			s.Fail(w, r, apierrors.NewBadRequest("a commit has no dry run"))
		default:
			s.relay(w, r, "/commit", r.URL.Query())
		}
	})
	mux.HandleFunc("GET "+dockerwire.LogPath("{namespace}", "{pod}"), func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		query.Set(dockerwire.FramesQuery, "true")
		s.relay(w, r, "/containerLogs", query)
	})
}

func (s inspection) relay(w http.ResponseWriter, r *http.Request, route string, query url.Values) {
	answer, err := s.open(r, route, query)
	if err != nil {
		s.Fail(w, r, err)
		return
	}
	defer answer.Body.Close()
	w.Header().Set("Content-Type", answer.Header.Get("Content-Type"))
	if err = http.NewResponseController(w).Flush(); err == nil { // the first byte of a stream may come much later
		_, err = io.Copy(flushwriter.Wrap(w), answer.Body)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
}

func (s inspection) open(r *http.Request, route string, query url.Values) (*http.Response, error) {
	pod, err := s.Client.CoreV1().Pods(r.PathValue("namespace")).Get(r.Context(), r.PathValue("pod"), metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	container := r.URL.Query().Get("container")
	if container == "" && len(pod.Spec.Containers) == 1 {
		container = pod.Spec.Containers[0].Name
	}
	switch {
	case !slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == container }):
		return nil, apierrors.NewBadRequest(fmt.Sprintf("pod %s has no container %q: name one of its containers", pod.Name, container))
	case pod.Spec.NodeName == "":
		return nil, apierrors.NewBadRequest(fmt.Sprintf("pod %s is on no peer yet: see `rookery status`", pod.Name))
	}
	return s.Agent(r.Context(), pod.Spec.NodeName, r.Method, path.Join(route, pod.Namespace, pod.Name, container)+"?"+query.Encode())
}
