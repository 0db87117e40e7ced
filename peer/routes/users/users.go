// Package users answers the routes that manage local users, which package access keeps to administrators. A user's
// roles are ordinary RBAC bindings, written with the rights of whoever asks.
package users

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// asked is one request about a user.
type asked struct {
	*http.Request
	name   string // from the path
	users  *accounts.Users
	roles  roles
	client kubernetes.Interface // of whoever asks
	api    *apiserver.Server
	site   Site
}

// Site is what a grant has to know of the cluster. Both fields are required.
type Site struct {
	Peers func() []apiserver.ConsolePeer
	// Names are the site's own host names and addresses, in lower case.
	Names func() ([]string, error)
}

// Register adds the routes to mux.
func Register(mux *http.ServeMux, as *caller.Caller, api *apiserver.Server, site Site) {
	users := api.Users()
	for pattern, answer := range map[string]func(asked) (any, error){
		"GET /rookery/v1/users":                 asked.list,
		"POST /rookery/v1/users":                withBody(asked.add),
		"DELETE /rookery/v1/users/{name}":       taking(asked.remove),
		"PUT /rookery/v1/users/{name}/password": taking(asked.setPassword),
		"POST /rookery/v1/users/{name}/grant":   withBody(asked.grant),
		"POST /rookery/v1/users/{name}/revoke":  taking(asked.revoke),
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			var v any
			name := strings.TrimPrefix(r.PathValue("name"), accounts.Prefix)
			client, err := kubernetes.NewForConfig(as.Config(r))
			if err == nil && r.PathValue("name") != "" {
				err = users.Exists(name)
			}
			if err == nil {
				v, err = answer(asked{r, name, users, roles{client.RbacV1()}, client, api, site})
			}
			reply.JSON(w, v, err)
		})
	}
}

// withBody makes a route of a function that takes the request's body.
func withBody[Body any](do func(asked, Body) (any, error)) func(asked) (any, error) {
	return func(a asked) (any, error) {
		var body Body
		if err := reply.Read(a.Request, &body); err != nil {
			return nil, err
		}
		return do(a, body)
	}
}

// taking is withBody for what takes something from a user. It answers which peers may not hear of that.
func taking[Body any](do func(asked, Body) error) func(asked) (any, error) {
	return withBody(func(a asked, body Body) (any, error) {
		err := do(a, body)
		return adminwire.UserChange{Warning: a.api.StillAccepted()}, err
	})
}

func (a asked) list() (any, error) {
	bindings, err := a.roles.bindings(a.Context())
	if err != nil {
		return nil, err
	}
	all, err := a.users.List()
	for i, u := range all {
		for _, b := range bindings {
			if binds(b, u.Name) && !slices.Contains(all[i].Roles, roleOf(b)) {
				all[i].Roles = append(all[i].Roles, roleOf(b))
			}
		}
	}
	return all, err
}

func (a asked) add(u adminwire.NewUser) (any, error) {
	if err := accounts.CheckName(u.Name); err != nil {
		return nil, err
	}
	p, err := a.planGrant(u.Name, u.Role)
	if err != nil {
		return nil, err
	}
	if err := a.users.Add(a.Context(), u.Name, u.Password); err != nil {
		return nil, err
	}
	if err := a.carryOut(p, u.Name, u.Role); err != nil {
		return nil, fmt.Errorf("the user %s is added, but still has to be granted a role: %w", u.Name, err)
	}
	return p.answer, nil
}

// remove takes the roles first, so that a later user of that name finds none.
func (a asked) remove(struct{}) error {
	if caller.User(a.Request).GetName() == accounts.Prefix+a.name {
		return reply.Errorf(http.StatusConflict,
			"you cannot remove yourself: ask another administrator, or run `rookery users remove %s` on a peer", a.name)
	}
	if _, err := a.roles.revoke(a.Context(), a.name, nil); err != nil {
		return err
	}
	return a.users.Remove(a.Context(), a.name)
}

func (a asked) setPassword(to adminwire.NewPassword) error {
	return a.users.SetPassword(a.Context(), a.name, to.Password)
}

func (a asked) grant(role adminwire.Role) (any, error) {
	p, err := a.planGrant(a.name, role)
	if err != nil {
		return nil, err
	}
	return p.answer, a.carryOut(p, a.name, role)
}

func (a asked) revoke(role adminwire.Role) error {
	// So that no site is left without an administrator who can sign in.
	if caller.User(a.Request).GetName() == accounts.Prefix+a.name && role == (adminwire.Role{Name: "cluster-admin"}) {
		return reply.Errorf(http.StatusConflict, "you cannot revoke your own role cluster-admin: ask another administrator")
	}
	had, err := a.roles.revoke(a.Context(), a.name, &role)
	if err == nil && !had {
		return reply.Errorf(http.StatusNotFound, "%s does not have the role %s: `rookery users` lists the roles", a.name, role)
	}
	return err
}
