// Package access guards what the peer port answers beside the Kubernetes API: /rookery/v1 and the agent. One table says
// for each route who may use it, and whether the audit log gets it. Package peer puts it before the handlers.
package access

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/api/reply"
)

// Config is what a guard asks. The functions are called concurrently.
type Config struct {
	// Peer is the name of the peer that has sent a request, or why it is none that may ask.
	Peer func(*http.Request) (string, error)
	// User is who else has sent it, or why nobody is known to have.
	User func(*http.Request) (user.Info, error)
	// Admin tells whether RBAC makes a user an administrator. nil: only the group system:masters is.
	Admin func(context.Context, user.Info) bool
	// Confirm says why this peer lets a user only look, by an error with a Kubernetes status. nil: it never does.
	Confirm func(context.Context, user.Info) error
	// Audit has h answer a request, and records it. caller nil: nobody is known.
	Audit func(w http.ResponseWriter, r *http.Request, caller user.Info, h http.Handler)
}

// Guard passes to next what the table allows, and refuses the rest. What is not in the table is for administrators and
// audited; a peer gets 404 for it, by which one of a later version knows an older one. next finds who has sent a
// request with [request.UserFrom].
func Guard(cfg Config, next http.Handler) http.Handler {
	table := newTable()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rt, listed := table.find(r)
		caller, is, why := cfg.identify(r)
		h := cfg.confirming(rt, caller, is, next)
		switch {
		case rt.callers == users && is&users != 0:
			h = forUser(h)
		case rt.callers == anyone || rt.callers&is != 0:
		case !listed && is == peers:
			http.NotFound(w, r)
			return
		default:
			h = refusal(rt, caller != nil, why)
		}
		if caller != nil { // authentication has taken the token out of the request, so handlers cannot ask again
			r = r.WithContext(request.WithUser(r.Context(), caller))
		}
		r = r.WithContext(context.WithValue(r.Context(), adminKey{}, is&admins != 0))
		if rt.audited {
			cfg.Audit(w, r, caller, h)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// confirming asks Confirm before a user does more than look. It asks Admin again because it runs inside Audit, which
// ends a request when a right is revoked that was asked for there.
func (cfg Config) confirming(rt route, u user.Info, is callers, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		if is&users != 0 && cfg.Confirm != nil && !rt.onlyLooks(r) {
			err = cfg.Confirm(r.Context(), u)
		}
		if err == nil && rt.audited && is&admins != 0 && !cfg.isAdmin(r.Context(), u) {
			err = reply.Errorf(http.StatusForbidden, "%s no longer has the role cluster-admin", u.GetName())
		}
		if err != nil {
			reply.JSON(w, nil, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (cfg Config) isAdmin(ctx context.Context, u user.Info) bool {
	return slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup) || cfg.Admin != nil && cfg.Admin(ctx, u)
}

// adminKey is where a request's context says whether an administrator has sent it.
type adminKey struct{}

// IsAdmin tells whether an administrator has sent a request: by [Guard]'s finding, or by the group system:masters.
func IsAdmin(r *http.Request) bool {
	found, _ := r.Context().Value(adminKey{}).(bool)
	u, known := request.UserFrom(r.Context())
	return found || known && slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup)
}

// identify tells who has sent a request, nil if that is not known, and why a route for others is not for them.
func (cfg Config) identify(r *http.Request) (caller user.Info, is callers, why error) {
	name, notPeer := cfg.Peer(r)
	if notPeer == nil {
		caller = &user.DefaultInfo{Name: "system:node:" + name, Groups: []string{user.NodesGroup, user.AllAuthenticated}}
		return caller, peers, fmt.Errorf("this is the certificate of the peer %s; use admin.kubeconfig", name)
	}
	caller, err := cfg.User(r)
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("%w (as a peer: %w)", err, notPeer)
	case cfg.isAdmin(r.Context(), caller):
		return caller, admins | users, notPeer
	}
	return caller, users, fmt.Errorf("%s does not have the role cluster-admin in the whole cluster", caller.GetName())
}

// forUser refuses what would be done with other rights than its sender means: a request that asks for impersonation,
// and one that another site has made a browser send with its client certificate.
func forUser(next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(authenticationv1.ImpersonateUserHeader) != "" {
			http.Error(w, "this route does not impersonate: use that user's own credentials", http.StatusBadRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func refusal(rt route, known bool, why error) http.Handler {
	needs, code := "this needs an administrator's certificate or token: ", http.StatusForbidden
	switch rt.callers {
	case peers:
		needs = "only peers of this cluster may ask this: "
	case users:
		needs = "this needs a user's certificate or token: "
		if !known {
			code = http.StatusUnauthorized
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, needs+why.Error(), code) })
}

// table finds routes as the handlers' own muxes do.
type table struct{ mux *http.ServeMux }

// row is a route in a mux.
type row struct {
	http.Handler
	route
}

func newTable() table {
	t := table{http.NewServeMux()}
	for _, rt := range routes() {
		t.mux.Handle(rt.pattern, row{route: rt})
	}
	return t
}

// find treats a path that is not clean as one that is not listed.
func (t table) find(r *http.Request) (_ route, listed bool) {
	h, _ := t.mux.Handler(r)
	if found, ok := h.(row); ok {
		return found.route, true
	}
	return route{callers: admins, audited: true}, false
}
