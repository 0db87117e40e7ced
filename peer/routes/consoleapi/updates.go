// Package consoleapi answers the console's routes for updates, Sources, machines and Compose services, and shows the
// users of a namespace their part of the site's problems. Each route acts with the rights of the user who asks.
package consoleapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/undo"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

const (
	manager = "rookery-console"
	// workTime bounds the few writes of a request, which go on if its sender leaves.
	workTime = 30 * time.Second
)

// Updates has the routes for the update of a workload: its state, the commands of `rollout`, and undo.
type Updates struct{ as *caller.Caller }

// NewUpdates returns routes that act as their callers.
func NewUpdates(as *caller.Caller) Updates { return Updates{as} }

// Register adds the routes to mux.
func (ro Updates) Register(mux *http.ServeMux) {
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/deployments/{name}/update", answer(ro.state))
	mux.Handle("POST /rookery/v1/namespaces/{namespace}/deployments/{name}/{verb}", answer(ro.steer))
	mux.Handle("POST /rookery/v1/namespaces/{namespace}/deployments/{name}/undo", ro.undo("Deployment"))
	mux.Handle("POST /rookery/v1/namespaces/{namespace}/statefulsets/{name}/undo", ro.undo("StatefulSet"))
	mux.Handle("POST /rookery/v1/namespaces/{namespace}/daemonsets/{name}/undo", ro.undo("DaemonSet"))
}

// answer is a handler whose context outlives the request.
type answer func(ctx context.Context, r *http.Request) (any, error)

func (a answer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), workTime)
	defer cancel()
	v, err := a(ctx, r)
	if errors.As(err, new(steer.Refusal)) || errors.As(err, new(undo.Refusal)) || errors.Is(err, checkpoint.ErrNoHistory) {
		err = reply.Errorf(http.StatusConflict, "%w", err)
	}
	reply.JSON(w, v, err)
}

func (ro Updates) client(r *http.Request) (kubernetes.Interface, error) {
	api, err := kubernetes.NewForConfig(ro.as.Config(r))
	if err != nil {
		return nil, fmt.Errorf("make client for an update: %w", err)
	}
	return api, nil
}

func (ro Updates) state(ctx context.Context, r *http.Request) (any, error) {
	api, err := ro.client(r)
	if err != nil {
		return nil, err
	}
	u, err := steer.Read(ctx, api, r.PathValue("namespace"), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return stateOf(u), nil
}

// seen is the attempt that the user has seen; nil: any will do. So two people who promote at once end one step.
type seen struct {
	Revision *int64 `json:"revision"`
	Step     *int   `json:"step"`
}

func (s seen) check(u steer.Update) error {
	if s == (seen{}) {
		return nil
	}
	now := attemptOf(u)
	if now == nil || s.Revision != nil && *s.Revision != now.Revision || s.Step != nil && *s.Step != now.Step {
		return reply.Errorf(http.StatusConflict,
			"nothing was changed, because the update of %s has moved on meanwhile: look at it again", u.Name)
	}
	return nil
}

func (ro Updates) steer(ctx context.Context, r *http.Request) (any, error) {
	verbs, name := steer.Verbs(), r.PathValue("verb")
	i := slices.IndexFunc(verbs, func(v steer.Verb) bool { return v.Name == name })
	if i < 0 {
		return nil, reply.Errorf(http.StatusNotFound,
			"there is no verb %q: there are promote, abort, retry, pause, resume and undo", name)
	}
	var expected seen
	if err := reply.Read(r, &expected); err != nil {
		return nil, err
	}
	api, err := ro.client(r)
	if err != nil {
		return nil, err
	}
	client := steer.Client{API: api, Manager: manager, Expect: expected.check}
	_, done, err := client.Do(ctx, verbs[i], r.PathValue("namespace"), r.PathValue("name"))
	return map[string]string{"done": done}, err
}
