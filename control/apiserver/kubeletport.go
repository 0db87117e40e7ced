package apiserver

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/filters"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// Kubelet lets in to a node's agent who may use it, as the port of a kubelet does: those whom
// the API knows, by token or certificate, and whom a role allows nodes/metrics, nodes/stats and
// so on, or nodes/proxy for everything.
func (s *Server) Kubelet(node string, agent http.Handler) http.Handler {
	allowed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, ok := request.UserFrom(r.Context())
		if !ok {
			http.Error(w, "Unauthorized", http.StatusUnauthorized)
			return
		}
		verb, subresources := kubeletAccess(r)
		info := &request.RequestInfo{
			IsResourceRequest: true, Path: r.URL.Path, Verb: verb, APIVersion: "v1", Resource: "nodes", Subresource: subresources[0], Name: node,
		}
		s.serveAudited(w, r, caller, info, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := s.mayUseKubelet(r, caller, node, verb, subresources); err != nil {
				http.Error(w, "Forbidden "+err.Error(), http.StatusForbidden)
				return
			}
			if verb != "get" {
				if err := s.ConfirmUser(r.Context(), caller); err != nil {
					s.fail(w, r, err)
					return
				}
			}
			agent.ServeHTTP(w, r)
		}))
	})
	return s.withPanicRecovery(filters.WithAuthentication(allowed, s.authn, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Unauthorized", http.StatusUnauthorized)
	}), authenticator.Audiences{authentication.Issuer}, nil))
}

// mayUseKubelet is nil if one of the subresources is allowed.
func (s *Server) mayUseKubelet(r *http.Request, caller user.Info, node, verb string, subresources []string) error {
	var errs []error
	for _, sub := range subresources {
		decision, _, err := s.authz.Authorize(r.Context(), authorizer.AttributesRecord{
			User: caller, Verb: verb, APIVersion: "v1", Resource: "nodes", Subresource: sub, Name: node, ResourceRequest: true, Path: r.URL.Path,
		})
		if decision == authorizer.DecisionAllow {
			return nil
		}
		errs = append(errs, err)
	}
	err := fmt.Errorf("(user=%s, verb=%s, resource=nodes, subresource(s)=%v)", caller.GetName(), verb, subresources)
	return errors.Join(append([]error{err}, errs...)...)
}

// kubeletAccess is what a request to a kubelet needs: the verb, and subresources of nodes of
// which one is enough. What reaches into a pod is never a mere get, whatever its method.
func kubeletAccess(r *http.Request) (verb string, subresources []string) {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		verb = "get"
	case http.MethodPut:
		verb = "update"
	case http.MethodPatch:
		verb = "patch"
	case http.MethodDelete:
		verb = "delete"
	default:
		verb = "create"
	}
	if slices.Contains([]string{"exec", "attach", "portForward"}, first) {
		verb = "create"
	}
	switch first {
	case "stats", "metrics":
		return verb, []string{first}
	case "logs":
		return verb, []string{"log"}
	case "pods", "healthz":
		return verb, []string{first, "proxy"}
	}
	return verb, []string{"proxy"}
}
