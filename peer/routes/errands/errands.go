// Package errands answers the console's requests for Compose projects and for new Sources. Their work needs libraries
// that the daemon does not link, so a jailed program does it (package apps/delivery/errand). This package decides who may
// start that program, and answers its requests with that user's rights.
package errands

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// The time limits. They begin anew after each pull of an image, however long that takes.
const shortTime, longTime = 2 * time.Minute, time.Hour

// Config is what the routes need. All of it is required.
type Config struct {
	As *caller.Caller
	// Run has the program do an errand, and api answer the program.
	Run func(ctx context.Context, e errand.Errand, api http.Handler) (errand.Outcome, error)
	// Kubeconfig issues one for this peer's port. The user is an administrator for so long.
	Kubeconfig func(user string, ttl time.Duration) ([]byte, error)
	// Do sends a request to a peer, as for peerhttp.Named.
	Do func(peer string, _ *http.Request) (*http.Response, error)
	// DataDir is this peer's.
	DataDir string
	Log     *slog.Logger
}

// Routes are those of one peer.
type Routes struct {
	cfg   Config
	turns turns
}

// New has no other effect.
func New(cfg Config) *Routes { return &Routes{cfg: cfg} }

// Register adds the routes to mux.
func (rt *Routes) Register(mux *http.ServeMux) {
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/compose/{verb}", func(w http.ResponseWriter, r *http.Request) {
		outcome, err := rt.compose(r)
		reply.JSON(w, outcome, err)
	})
	mux.Handle(directoryRoute, reply.Answer(rt.editDirectory))
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/sources", func(w http.ResponseWriter, r *http.Request) {
		outcome, err := rt.addSource(r)
		reply.JSON(w, outcome, err)
	})
}

func (rt *Routes) compose(r *http.Request) (none errand.Outcome, _ error) {
	e := errand.Errand{Namespace: r.PathValue("namespace"), Verb: r.PathValue("verb")}
	right := authorizationv1.ResourceAttributes{Namespace: e.Namespace, Group: "apps", Resource: "deployments", Verb: "patch"}
	var body any = &struct{}{}
	switch e.Verb {
	case errand.Preview, errand.Up:
		right.Verb, body = "create", &e.Project
	case errand.Down, errand.Delete:
		right.Verb = "delete"
	case errand.Update:
		if !access.IsAdmin(r) {
			return none, reply.Errorf(http.StatusForbidden, "only an administrator may pull images for the peers: ask one")
		}
	case errand.Start, errand.Stop, errand.Restart:
		right = authorizationv1.ResourceAttributes{Namespace: e.Namespace, Resource: "pods", Subresource: e.Verb, Verb: "create"}
		body = &e.Order
	default:
		return none, reply.Errorf(http.StatusNotFound,
			"a Compose project has no verb %q: ask for preview, up, update, down, delete, start, stop or restart", e.Verb)
	}
	if err := rt.admit(r, right, body); err != nil {
		return none, err
	}
	if err := e.Project.Validate(); err != nil {
		return none, reply.BadRequest("%w", err)
	}
	if e.Verb == errand.Preview || e.Verb == errand.Up {
		return rt.runEdit(r, e)
	}
	return rt.run(r, e)
}

func (rt *Routes) addSource(r *http.Request) (none errand.Outcome, _ error) {
	e := errand.Errand{Namespace: r.PathValue("namespace"), Source: &errand.Source{}}
	right := authorizationv1.ResourceAttributes{Namespace: e.Namespace, Group: delivery.Group, Resource: "sources", Verb: "create"}
	if err := rt.admit(r, right, e.Source); err != nil {
		return none, err
	}
	return rt.run(r, e)
}

// admit asks for the one right without which no program is started, and reads the body. The API checks all others.
func (rt *Routes) admit(r *http.Request, right authorizationv1.ResourceAttributes, body any) error {
	if len(validation.IsDNS1123Label(right.Namespace)) > 0 {
		return reply.BadRequest("%q is no name for a namespace: use at most 63 lower-case letters, digits and dashes",
			right.Namespace)
	}
	if err := rt.cfg.As.Allowed(r, right); err != nil {
		return err
	}
	return reply.Read(r, body)
}

// run waits for its turn. An errand that changes something goes on when the request ends.
func (rt *Routes) run(r *http.Request, e errand.Errand) (none errand.Outcome, _ error) {
	ctx, limit, name := context.WithoutCancel(r.Context()), longTime, caller.User(r).GetName()
	if e.ReadOnly() {
		ctx = r.Context()
	}
	if e.Verb == errand.Preview || e.Source != nil {
		limit = shortTime
	}
	done, err := rt.turns.take(ctx, name, shortTime)
	if err != nil {
		return none, err
	}
	defer done()
	ctx, stop := stall.Watch(ctx, limit)
	defer stop()
	api, err := rt.proxy(r, func() { stall.Progress(ctx) })
	if err != nil {
		return none, err
	}
	outcome, err := rt.cfg.Run(ctx, e, api)
	if err != nil && errors.Is(context.Cause(ctx), stall.ErrStalled) {
		err = reply.Errorf(http.StatusGatewayTimeout, "this has not ended within %s, and was stopped: ask again", limit)
	} else if outcome.Error != "" {
		err = reply.Errorf(outcome.Status, "%s", outcome.Error)
	}
	if err != nil && r.Context().Err() != nil && !e.ReadOnly() {
		rt.cfg.Log.Warn("work for the console has failed after its page was closed", "namespace", e.Namespace,
			"verb", e.Verb, "user", name, "err", err)
	}
	return outcome, err
}
