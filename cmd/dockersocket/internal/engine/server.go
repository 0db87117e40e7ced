// Package engine serves the read part of the Docker Engine API from the Kubernetes API. It acts with the rights of a
// ServiceAccount: RBAC decides whether it shows one namespace or all, and whether it restarts.
package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
)

const (
	// The versions of the API that clients may negotiate, and the release of Docker that has them.
	apiVersion, minAPIVersion, dockerVersion = "1.52", "1.24", "29.0.0"
	// fresh is how long a view is reused: clients inspect each container after a list.
	fresh = time.Second
	// maxRefusals bounds the Events of an hour.
	maxRefusals = 20
)

type server struct {
	cluster *cluster
	log     *slog.Logger
	last    atomic.Pointer[view]
	reading singleflight.Group
	cpu     counters

	mu      sync.Mutex
	refused map[string]time.Time // when each refusal became an Event
}

// New returns the handler of Docker's API for the cluster at a URL. account has the files token and ca.crt, and the
// namespace, name and uid of the pod that gets the Events.
func New(address string, account fs.FS, log *slog.Logger) (http.Handler, error) {
	c, err := newCluster(address, account)
	if err != nil {
		return nil, err
	}
	s, mux := &server{cluster: c, log: log, refused: map[string]time.Time{}}, http.NewServeMux()
	s.cpu.all = map[string]counter{}
	for pattern, h := range map[string]handler{
		"GET /_ping":                    ping,
		"GET /version":                  version,
		"GET /info":                     s.show(info),
		"GET /events":                   s.events,
		"GET /containers/json":          s.show(listContainers),
		"GET /containers/{id}/json":     s.on(inspectContainer),
		"GET /containers/{id}/logs":     s.on(s.logs),
		"GET /containers/{id}/stats":    s.on(s.stats),
		"POST /containers/{id}/restart": s.on(s.restart),
		"GET /networks":                 s.show(listNetworks),
		"GET /networks/{id}":            s.show(inspectNetwork),
		"GET /images/json":              s.show(listImages),
		"GET /images/{name...}":         s.show(inspectImage),
		"GET /volumes/{name}":           absent,
		"GET /plugins/{name}/json":      absent,
		"/":                             func(_ http.ResponseWriter, r *http.Request) error { return unserved(r) },
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := h(w, r); err != nil && r.Context().Err() == nil {
				s.answerError(w, r, err)
			}
		})
	}
	versioned := regexp.MustCompile(`^/v[0-9.]+`)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", apiVersion)
		w.Header().Set("Ostype", "linux")
		http.StripPrefix(versioned.FindString(r.URL.Path), mux).ServeHTTP(w, r)
	}), nil
}

// handler sets Content-Type when it begins its answer.
type handler func(http.ResponseWriter, *http.Request) error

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
	return fail(http.StatusNotFound, "No such object: %s; Rookery's docker.sock shows no volumes or plugins", r.PathValue("name"))
}

func unserved(r *http.Request) error {
	return fail(http.StatusForbidden, "%.10s %.200s is refused: Rookery's docker.sock only shows containers with their "+
		"events, logs, stats, networks and images, because the cluster manages them. Use `rookery compose`",
		r.Method, r.URL.EscapedPath())
}

func (s *server) answerError(w http.ResponseWriter, r *http.Request, err error) {
	if w.Header().Get("Content-Type") != "" {
		s.log.Warn("an answer was cut", "path", r.URL.Path, "err", err)
		panic(http.ErrAbortHandler) // so that the client does not take it for complete
	}
	if codeOf(err) == http.StatusForbidden && s.isNews(err.Error()) {
		if err := s.cluster.warn(r.Context(), err.Error()); err != nil {
			s.log.Warn("record a refusal", "path", r.URL.Path, "err", err)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(codeOf(err))
	if err := send(w, map[string]string{"message": err.Error()}); err != nil {
		s.log.Warn("send an error", "err", err)
	}
}

// isNews keeps a client that polls from writing to the cluster all day.
func (s *server) isNews(refusal string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.refused, func(_ string, at time.Time) bool { return time.Since(at) > time.Hour })
	if _, told := s.refused[refusal]; told || len(s.refused) >= maxRefusals {
		return false
	}
	s.refused[refusal] = time.Now()
	return true
}

func send(w http.ResponseWriter, value any) error {
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(value)
}

func flush(w http.ResponseWriter) error { return http.NewResponseController(w).Flush() }

// look reads a new view.
func (s *server) look(ctx context.Context) (*view, error) {
	scope, err := s.cluster.scope(ctx)
	if err != nil {
		return nil, err
	}
	o, err := s.cluster.read(ctx, scope)
	if err != nil {
		return nil, err
	}
	v := &view{
		at: time.Now(), scope: scope, version: o.pods.ResourceVersion, all: o.instances(s.log),
		own: s.cluster.self.Namespace, self: s.cluster.self.Name,
	}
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

// on calls f with the container that the path names.
func (s *server) on(f func(http.ResponseWriter, *http.Request, *instance) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		c, err := s.find(r.Context(), r.PathValue("id"))
		if err != nil {
			return err
		}
		return f(w, r, c)
	}
}

func (s *server) find(ctx context.Context, name string) (*instance, error) {
	v, err := s.recent(ctx)
	if err != nil {
		return nil, err
	}
	return v.find(name)
}
