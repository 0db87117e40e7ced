package apiserver

import (
	"fmt"
	"net/http"
	"strings"

	restful "github.com/emicklei/go-restful/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/endpoints/handlers/responsewriters"
)

// router serves the built-in groups. Upstream makes its routes for go-restful, which keeps documentation and a regular
// expression for each of a thousand: 8 MB on every peer. A router keeps their functions. Those look at the headers Accept and
// Content-Type themselves.
type router struct {
	codecs runtime.NegotiatedSerializer // of errors
	root   route
}

// route is a path, and all paths below it.
type route struct {
	methods   []method
	fixed     map[string]*route // by the next part of the path
	parameter *route            // for any other next part
	remainder bool              // this parameter stands for all further parts, too
}

type method struct {
	name  string
	serve restful.RouteFunction
}

// add takes over what was installed in container.
func (r *router) add(container *restful.Container) error {
	for _, service := range container.RegisteredWebServices() {
		for _, from := range service.Routes() {
			to := &r.root
			for _, part := range partsOf(from.Path) {
				to = to.next(part)
			}
			for _, m := range to.methods {
				if m.name == from.Method {
					return fmt.Errorf("%s %s is there twice", from.Method, from.Path)
				}
			}
			to.methods = append(to.methods, method{from.Method, from.Function})
		}
	}
	return nil
}

// next makes the route for a further part of a path: a name, {parameter} or {parameter:*}.
func (r *route) next(part string) *route {
	if strings.HasPrefix(part, "{") {
		if r.parameter == nil {
			r.parameter = &route{remainder: strings.HasSuffix(part, ":*}")}
		}
		return r.parameter
	}
	if r.fixed == nil {
		r.fixed = map[string]*route{}
	}
	if r.fixed[part] == nil {
		r.fixed[part] = &route{}
	}
	return r.fixed[part]
}

// find returns the route of a path, or nil. Names come before parameters.
func (r *route) find(path []string) *route {
	if len(path) == 0 || r.remainder {
		if r.methods == nil {
			return nil
		}
		return r
	}
	if next := r.fixed[path[0]]; next != nil {
		if found := next.find(path[1:]); found != nil {
			return found
		}
	}
	if r.parameter == nil {
		return nil
	}
	return r.parameter.find(path[1:])
}

// partsOf splits a decoded path, as authorization does: who may read "pods/a/log" must not get "pods/a%2Flog".
func partsOf(path string) []string { return strings.Split(strings.Trim(path, "/"), "/") }

func (r *router) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	found := r.root.find(partsOf(req.URL.Path))
	if found == nil {
		r.fail(w, req, http.StatusNotFound)
		return
	}
	for _, m := range found.methods {
		if m.name == req.Method {
			m.serve(restful.NewRequest(req), restful.NewResponse(w))
			return
		}
	}
	for _, m := range found.methods {
		w.Header().Add("Allow", m.name)
	}
	r.fail(w, req, http.StatusMethodNotAllowed)
}

func (r *router) fail(w http.ResponseWriter, req *http.Request, code int) {
	err := apierrors.NewGenericServerResponse(code, req.Method, schema.GroupResource{}, "", http.StatusText(code), 0, false)
	responsewriters.ErrorNegotiated(err, r.codecs, schema.GroupVersion{}, w, req)
}
