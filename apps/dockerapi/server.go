// Package dockerapi serves the Docker Engine API from the Kubernetes API, for the containers of all peers. It creates
// and removes none. It acts with the rights of a [Caller], so RBAC decides what it shows and does. The sidecar
// cmd/dockersocket serves it as a ServiceAccount, and peer/docker as the daemon's users.
package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// The versions of the API that clients may negotiate, and the releases of Docker and Compose that have them.
	apiVersion, minAPIVersion, dockerVersion, composeVersion = "1.52", "1.24", "29.0.0", "5.0.0"
	// fresh is how long a view is reused: clients inspect each container after a list.
	fresh = time.Second
)

// Engine is what outlasts a request, for all callers. It holds nothing while it is not used.
type Engine struct {
	log   *slog.Logger
	execs execs
}

// New returns an engine without execs.
func New(log *slog.Logger) *Engine { return &Engine{log: log} }

// server is an engine for one caller.
type server struct {
	*Engine
	cluster Caller
	last    atomic.Pointer[view]
	reading singleflight.Group
}

// Handler serves Docker's API as a caller. It reuses what it has read of the cluster for a second.
func (e *Engine) Handler(as Caller) http.Handler {
	s, mux := &server{Engine: e, cluster: as}, http.NewServeMux()
	for pattern, h := range s.routes() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := h(w, r); err != nil && (r.Context().Err() == nil || w.Header().Get("Content-Type") == "") {
				s.answerError(w, r, err)
			}
		})
	}
	versioned := regexp.MustCompile(`^/v[0-9.]+`)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", apiVersion)
		w.Header().Set("Ostype", "linux")
		http.StripPrefix(versioned.FindString(r.URL.Path), mux).ServeHTTP(w, r)
	})
}

func (s *server) routes() map[string]handler {
	return map[string]handler{
		"GET /_ping":                    ping,
		"GET /version":                  version,
		"GET /info":                     s.show(info),
		"GET /events":                   s.events,
		"GET /containers/json":          s.show(s.listContainers),
		"GET /containers/{id}/json":     s.on(s.inspectContainer),
		"GET /containers/{id}/logs":     s.on(s.logs),
		"GET /containers/{id}/stats":    s.on(s.stats),
		"POST /containers/{id}/attach":  s.on(s.attachOutput),
		"POST /containers/{id}/wait":    s.on(s.wait),
		"POST /containers/{id}/restart": s.act(carried.SocketRestartRole, s.order(podoptions.VerbRestart)),
		"POST /containers/{id}/start":   s.act(carried.SocketStartStopRole, s.order(podoptions.VerbStart)),
		"POST /containers/{id}/stop":    s.act(carried.SocketStartStopRole, s.order(podoptions.VerbStop)),
		"POST /containers/{id}/kill":    s.act("", s.order(podoptions.VerbKill)),
		"POST /containers/{id}/pause":   s.act("", s.order(podoptions.VerbPause)),
		"POST /containers/{id}/unpause": s.act("", s.order(podoptions.VerbUnpause)),
		"GET /containers/{id}/top":      s.act(carried.SocketExecRole, s.top),
		"GET /containers/{id}/archive":  s.act(carried.SocketExecRole, s.getArchive),
		"PUT /containers/{id}/archive":  s.act(carried.SocketExecRole, s.putArchive),
		"GET /containers/{id}/export":   s.act(carried.SocketExecRole, s.export),
		"POST /commit":                  s.act("", s.commit),
		"POST /containers/{id}/exec":    s.act(carried.SocketExecRole, s.createExec),
		"POST /exec/{id}/start":         s.onExec(s.startExec),
		"POST /exec/{id}/resize":        s.onExec(resizeExec),
		"GET /exec/{id}/json":           s.onExec(inspectExec),
		"GET /networks":                 s.show(listNetworks),
		"GET /networks/{id}":            s.show(inspectNetwork),
		"GET /images/json":              s.show(listImages),
		"GET /images/{name...}":         s.show(inspectImage),
		"GET /volumes":                  s.show(listVolumes),
		"GET /volumes/{name}":           s.show(inspectVolume),
		"GET /plugins/{name}/json":      absent,
		"POST /containers/create":       uncreated,
		"/":                             func(_ http.ResponseWriter, r *http.Request) error { return unserved(r) },
	}
}

// handler sets Content-Type when it begins its answer.
type handler func(http.ResponseWriter, *http.Request) error

// containerHandler is a [handler] of the container that the path names.
type containerHandler func(http.ResponseWriter, *http.Request, *instance) error

// failure is an error with its HTTP status.
type failure struct {
	error
	code int
}

func fail(code int, format string, args ...any) error {
	return failure{fmt.Errorf(format, args...), code}
}

func codeOf(err error) int {
	f := failure{code: http.StatusInternalServerError}
	errors.As(err, &f)
	return f.code
}

// absent answers `docker inspect`, which tries a name as each kind of object.
func absent(_ http.ResponseWriter, r *http.Request) error {
	return fail(http.StatusNotFound, "No such object: %s; Rookery's Docker API shows no plugins", r.PathValue("name"))
}

func uncreated(http.ResponseWriter, *http.Request) error {
	return fail(http.StatusForbidden, "creating a container is refused, because the cluster places containers. Make it a "+
		"service of a Compose file, and use `rookery compose up`, or `rookery compose run --rm SERVICE COMMAND` for one run")
}

func unserved(r *http.Request) error {
	return fail(http.StatusForbidden, "%.10s %.200s is refused: Rookery's Docker API shows, starts, stops and enters "+
		"containers, and creates or removes none. Use `rookery compose`, `rookery image` or `rookery volumes`",
		r.Method, r.URL.EscapedPath())
}

func (s *server) answerError(w http.ResponseWriter, r *http.Request, err error) {
	if w.Header().Get("Content-Type") != "" {
		s.log.Warn("an answer was cut", "path", r.URL.Path, "err", err)
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
	if codeOf(err) == http.StatusForbidden && s.cluster.sidecar != nil {
		if err := s.cluster.sidecar.warn(r.Context(), s.cluster, err.Error()); err != nil {
			s.log.Warn("record a refusal", "path", r.URL.Path, "err", err)
		}
	}
	// Docker's clients read the first, and those of /rookery/v1 the second.
	if err := sendAs(w, codeOf(err), map[string]string{"message": err.Error(), "error": err.Error()}); err != nil {
		s.log.Warn("send an error", "err", err)
	}
}

func send(w http.ResponseWriter, value any) error {
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(value)
}

func sendAs(w http.ResponseWriter, code int, value any) error {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	return send(w, value)
}

func flush(w http.ResponseWriter) error { return http.NewResponseController(w).Flush() }

// look reads a new view.
func (s *server) look(ctx context.Context) (*view, error) {
	scopes, err := s.cluster.scopes(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{versions: map[string]string{}}
	if sidecar := s.cluster.sidecar; sidecar != nil {
		v.own, v.self = sidecar.pod.Namespace, sidecar.pod.Name
	}
	for _, scope := range scopes {
		o, err := s.cluster.read(ctx, scope)
		if err != nil {
			return nil, err
		}
		v.versions[scope] = o.pods.ResourceVersion
		o.addTo(v, s.log)
	}
	v.complete()
	if err := s.cluster.revealLabels(ctx, v.all); err != nil {
		return nil, err
	}
	v.at = time.Now()
	s.last.Store(v)
	return v, nil
}

// recent returns a view that is [fresh].
func (s *server) recent(ctx context.Context) (*view, error) {
	if v := s.last.Load(); v != nil && time.Since(v.at) < fresh {
		return v, nil
	}
	v, err, _ := s.reading.Do("", func() (any, error) { return s.look(context.WithoutCancel(ctx)) })
	return v.(*view), err
}

// show answers with a function of the view.
func (s *server) show(f func(*view, *http.Request) (any, error)) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		v, err := s.recent(r.Context())
		if err != nil {
			return err
		}
		value, err := f(v, r)
		if err != nil {
			return err
		}
		return send(w, value)
	}
}

func (s *server) on(f containerHandler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		c, err := s.find(r.Context(), r.PathValue("id"))
		if err != nil {
			return err
		}
		return f(w, r, c)
	}
}

// act is [server.on] for what needs more than the right to look. It reuses no view from before, and leaves none. grant
// is the ClusterRole that allows it to a sidecar; empty: there is none.
func (s *server) act(grant string, f containerHandler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		s.last.Store(nil)
		defer s.last.Store(nil)
		c, err := s.find(r.Context(), cmp.Or(r.PathValue("id"), r.URL.Query().Get("container")))
		if err != nil {
			return err
		}
		switch err = f(w, r, c); {
		case codeOf(err) != http.StatusForbidden || s.cluster.sidecar == nil:
			return err
		case grant == "":
			return fmt.Errorf("this is refused for %s: no grant of docker.sock allows it. Use `rookery compose` (%w)", c.Name, err)
		}
		return fmt.Errorf("this is refused for %s. An administrator can allow it: `%s` (%w)",
			c.Name, carried.SocketGrant(grant, c.Namespace, c.view.own, c.view.account()), err)
	}
}

func (s *server) find(ctx context.Context, name string) (*instance, error) {
	v, err := s.recent(ctx)
	if err != nil {
		return nil, err
	}
	return v.find(name)
}
