package dockerapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// view is the containers of one moment. They are not changed.
type view struct {
	at        time.Time
	versions  map[string]string // by scope: where a watch of its pods begins
	own, self string            // the sidecar's namespace and pod; empty for a user
	all       []*instance       // the oldest first
	volumes   map[string]volume // by name
	// claimsRefused is why the caller may not list the claims of a scope; nil: it may list all.
	claimsRefused error
	private       sync.Map // see [server.maySeePrivate]
}

// complete is called when all containers have been added.
func (v *view) complete() {
	for _, c := range v.all {
		c.join(v.all)
	}
	slices.SortFunc(v.all, func(a, b *instance) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name)) })
}

// find takes a name, first of the own project, or the start of an ID. Programs find themselves by their host name,
// which in Docker is such a start.
func (v *view) find(name string) (*instance, error) {
	if name = strings.TrimPrefix(name, "/"); name == "" {
		return nil, fail(http.StatusBadRequest, "name a container")
	}
	for _, matches := range []func(*instance) bool{
		func(c *instance) bool { return c.ID == name },
		func(c *instance) bool { return c.Name == name && c.Namespace == v.own },
		func(c *instance) bool {
			return v.isSelf(c) && c.isFirst() && c.hostname() == name
		},
		func(c *instance) bool { return c.Name == name },
		func(c *instance) bool { return strings.HasPrefix(c.ID, name) },
	} {
		if i := slices.IndexFunc(v.all, matches); i >= 0 && slices.ContainsFunc(v.all[i+1:], matches) {
			return nil, fail(http.StatusBadRequest, "%s names several containers: use an ID of `docker ps`", name)
		} else if i >= 0 {
			return v.all[i], nil
		}
	}
	return nil, fail(http.StatusNotFound, "No such container: %s", name)
}

// isSelf reports whether a container is in the sidecar's own pod.
func (v *view) isSelf(c *instance) bool {
	return c.Pod != nil && c.Namespace == v.own && c.Pod.Name == v.self
}

// account is the sidecar's ServiceAccount.
func (v *view) account() string {
	if i := slices.IndexFunc(v.all, v.isSelf); i >= 0 {
		return v.all[i].Pod.Spec.ServiceAccountName
	}
	return compose.SocketAccountPrefix + "SERVICE"
}
