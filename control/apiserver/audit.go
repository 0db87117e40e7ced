package apiserver

import (
	"net/http"
	"strings"

	"k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/filters"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// Audit says what is written down of which requests, and where.
type Audit struct {
	Policy audit.PolicyRuleEvaluator
	// Backend may be called concurrently; it is not run or shut down here.
	Backend audit.Backend
	// OmitComponents leaves out the requests of this process. A policy cannot tell them from those of a pod or a
	// certificate with the same name.
	OmitComponents bool
}

// withAudit stands between authentication and everything that can refuse a request.
// Without Config.Audit it is h.
func (s *Server) withAudit(h http.Handler) http.Handler {
	if s.cfg.Audit == nil {
		return h
	}
	audited := filters.WithAudit(h, s.cfg.Audit.Backend, s.cfg.Audit.Policy, longRunning)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.cfg.Audit.OmitComponents && isInProcess(r.Context()) {
			h.ServeHTTP(w, r)
			return
		}
		audited.ServeHTTP(w, r)
	})
}

// unauthorized answers 401, which is audited too.
func (s *Server) unauthorized() http.Handler {
	h := s.withClaimErrors(filters.Unauthorized(s.codecs))
	if s.cfg.Audit == nil {
		return h
	}
	return filters.WithFailedAuthenticationAudit(h, s.cfg.Audit.Backend, s.cfg.Audit.Policy)
}

// ServeAudited has h answer a request that is not for the Kubernetes API, and records it as one for a non-resource URL,
// as far as the policy says. caller nil: nobody is known. An upload, a download or a stream ends with the caller's
// session, and with each right that h asks for under the request's context.
func (s *Server) ServeAudited(w http.ResponseWriter, r *http.Request, caller user.Info, h http.Handler) {
	s.serveAudited(w, r, caller, &request.RequestInfo{Path: r.URL.Path, Verb: strings.ToLower(r.Method)}, h)
}

func (s *Server) serveAudited(w http.ResponseWriter, r *http.Request, caller user.Info, info *request.RequestInfo, h http.Handler) {
	stream := r.Method == http.MethodGet || r.Header.Get("Upgrade") != ""
	if stream {
		h = s.whileAllowed(caller, cutDownload, h)
	} else {
		h = s.whileAllowed(caller, cutUpload, h)
	}
	if s.cfg.Audit == nil {
		h.ServeHTTP(w, r)
		return
	}
	if caller == nil {
		caller = &user.DefaultInfo{Name: user.Anonymous, Groups: []string{user.AllUnauthenticated}}
	}
	// A download or a stream is in the log before its first byte leaves: it may never complete.
	streams := func(*http.Request, *request.RequestInfo) bool { return stream }
	// h gets the request as it came, so that its own calls of the API are no part of this event.
	plain := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { h.ServeHTTP(w, r) })
	ctx := request.WithRequestInfo(request.WithUser(r.Context(), caller), info)
	filters.WithAuditInit(filters.WithAudit(plain, s.cfg.Audit.Backend, s.cfg.Audit.Policy, streams)).ServeHTTP(w, r.WithContext(ctx))
}
