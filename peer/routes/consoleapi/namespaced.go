package consoleapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Cluster is what is known of all namespaces. All fields are required.
type Cluster struct {
	Problems   func(context.Context) (problems, remarks []adminwire.Problem)
	History    func(context.Context) []adminwire.Problem
	Usage      func(context.Context, adminapi.UsageQuery) adminapi.Usage
	Crashes    func(context.Context, adminapi.CrashQuery) adminapi.Crashes
	Volumes    func(context.Context) ([]inventory.Volume, error)
	Namespaces corelisters.NamespaceLister
}

// Rights says what the sender of a request may do. [caller.Caller] is one.
type Rights interface {
	Allowed(*http.Request, authorizationv1.ResourceAttributes) error
}

// Namespaced shows the users of a namespace their problems, usage, crashes and volumes. These are no Kubernetes objects,
// so each route asks for the right to read objects that reveal as much.
type Namespaced struct {
	rights  Rights
	cluster Cluster

	current shared[problems]
	history shared[[]adminwire.Problem]
	listed  shared[[]inventory.Volume]
}

// NewNamespaced returns the routes.
func NewNamespaced(rights Rights, cluster Cluster) *Namespaced {
	return &Namespaced{rights: rights, cluster: cluster}
}

// Register adds the routes to mux.
func (ro *Namespaced) Register(mux *http.ServeMux) {
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/problems", ro.listing("events", ro.problems))
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/problems/history", ro.listing("events", ro.problemHistory))
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/usage", ro.listing("pods", ro.usage))
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/crashes", ro.listing("pods", ro.crashes))
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/volumes", ro.listing("persistentvolumeclaims", ro.volumes))
}

// listing answers those who may list a resource in the namespace.
func (ro *Namespaced) listing(resource string, answer func(r *http.Request, namespace string) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		namespace := r.PathValue("namespace")
		err := ro.rights.Allowed(r, authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "list", Resource: resource})
		if err != nil {
			reply.JSON(w, nil, err)
			return
		}
		v, err := answer(r, namespace)
		reply.JSON(w, v, err)
	})
}

// created is when a namespace was. What is older belongs to an earlier one of that name, which may have had other users.
func (ro *Namespaced) created(namespace string) (time.Time, error) {
	ns, err := ro.cluster.Namespaces.Get(namespace)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the namespace: %w", err)
	}
	return ns.CreationTimestamp.Time, nil
}

func (ro *Namespaced) usage(r *http.Request, namespace string) (any, error) {
	q, err := adminapi.ParseUsageQuery(r.URL.Query())
	switch {
	case err != nil:
		return nil, reply.BadRequest("%w", err)
	case q.Of == adminapi.UsageOfNodes:
		return nil, reply.BadRequest("nodes are in no namespace: administrators get their usage at %susage", adminwire.Prefix)
	case q.Namespace != "" && q.Namespace != namespace:
		return nil, otherNamespace(namespace)
	}
	q.Namespace = namespace
	usage := ro.cluster.Usage(r.Context(), q)
	usage.Nodes = []adminapi.Series{}
	return usage, nil
}

func (ro *Namespaced) crashes(r *http.Request, namespace string) (any, error) {
	q, err := adminapi.ParseCrashQuery(r.URL.Query())
	switch {
	case err != nil:
		return nil, reply.BadRequest("%w", err)
	case q.Namespace != "" && q.Namespace != namespace:
		return nil, otherNamespace(namespace)
	case q.Logs:
		right := authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "get", Resource: "pods", Subresource: "log"}
		if err := ro.rights.Allowed(r, right); err != nil {
			return nil, err
		}
	}
	created, err := ro.created(namespace)
	if err != nil {
		return nil, err
	}
	q.Namespace = namespace
	crashes := ro.cluster.Crashes(r.Context(), q)
	crashes.Items = slices.DeleteFunc(crashes.Items, func(c adminapi.Crash) bool { return c.Time.Before(created) })
	return crashes, nil
}

func otherNamespace(namespace string) error {
	return reply.BadRequest("the path names the namespace %s: leave out the parameter namespace", namespace)
}

func (ro *Namespaced) volumes(r *http.Request, namespace string) (any, error) {
	all, err := ro.listed.get(r.Context(), ro.cluster.Volumes)
	own := []inventory.Volume{}
	for _, v := range all {
		if of, _, _ := strings.Cut(v.Claim, "/"); of == namespace {
			own = append(own, v)
		}
	}
	return own, err
}
