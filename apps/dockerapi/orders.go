package dockerapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	docker "github.com/moby/moby/api/types/container"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// forever is the timeout of an order, in seconds, that stands for Docker's -1.
const forever = 365 * 24 * 60 * 60

// newPodTime bounds the wait for a new pod, which a quota or Pod Security may refuse.
const newPodTime = 2 * time.Minute

// order gives a container a verb, and answers when its peer has carried that out.
func (s *server) order(verb podoptions.Verb) containerHandler {
	return func(w http.ResponseWriter, r *http.Request, c *instance) error {
		asked, err := orderOf(r, verb, c)
		if err != nil {
			return err
		}
		var answer dockerwire.OrderAnswer
		switch {
		case c.Pod != nil:
			err = s.cluster.call(r.Context(), http.MethodPost, dockerwire.OrderPath(c.Namespace, c.Pod.Name, verb), asked, &answer)
		case verb == podoptions.VerbStart, verb == podoptions.VerbRestart:
			path := dockerwire.WorkloadOrderPath(c.Namespace, c.Workload.Kind, c.Workload.Name, verb)
			err = s.cluster.call(r.Context(), http.MethodPost, path, asked, &answer)
		case verb == podoptions.VerbStop:
			answer.Unchanged = true
		default:
			err = fail(http.StatusConflict, "it is not running")
		}
		if err == nil && answer.Order != "" {
			err = s.awaitOrder(r.Context(), c, verb, answer.Order)
		} else if err == nil && answer.Anew {
			err = s.awaitNewPod(r.Context(), c)
		}
		switch {
		case err != nil:
			return fmt.Errorf("cannot %s container %s: %w", verb, c.Name, err)
		case answer.Unchanged:
			w.WriteHeader(http.StatusNotModified)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
		return nil
	}
}

// ownerUID returns the UID of the object that gets the container's orders: its pod, or else its workload.
func (c *instance) ownerUID() types.UID {
	if c.Pod == nil {
		return c.Workload.UID
	}
	return c.Pod.UID
}

func orderOf(r *http.Request, verb podoptions.Verb, c *instance) (dockerwire.OrderRequest, error) {
	asked := dockerwire.OrderRequest{Container: c.Spec.Name, UID: c.ownerUID(), Signal: r.FormValue("signal")}
	if asked.Signal != "" && verb != podoptions.VerbKill {
		return asked, fail(http.StatusBadRequest, "%s takes no signal here: set stop_signal in the Compose file, or use `docker kill -s`", verb)
	}
	if text := r.FormValue("t"); text != "" {
		seconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return asked, fail(http.StatusBadRequest, "t must be a number of seconds, not %q", text)
		} else if seconds < 0 || seconds > forever {
			seconds = forever
		}
		asked.Timeout = &seconds
	}
	return asked, nil
}

func (s *server) awaitOrder(ctx context.Context, c *instance, verb podoptions.Verb, id string) error {
	done, err := s.cluster.follow(ctx, c.Pod, func(pod *v1.Pod) (bool, error) { return health.OfOrder(pod, c.Spec.Name, id) })
	if err == nil && !done && !verb.Stops() {
		return fail(http.StatusConflict, "its pod was removed meanwhile: see `docker ps`")
	}
	return err
}

// awaitNewPod returns when a container has started in another pod than the one that it had.
func (s *server) awaitNewPod(ctx context.Context, c *instance) error {
	isNext := func(now *instance) bool { // by name: a socket may not know the ID of one that was only created
		return now.Name == c.Name && now.Namespace == c.Namespace && now.Pod != nil && now.Pod.UID != c.ownerUID()
	}
	for began := time.Now(); time.Since(began) < newPodTime && backoff.Sleep(ctx, settle); {
		v, err := s.look(ctx)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(v.all, isNext); i >= 0 {
			if started, err := health.OfFirstStart(v.all[i].Pod, c.Spec.Name); started || err != nil {
				return err
			}
		}
	}
	return fail(http.StatusGatewayTimeout, "the order is stored, but it has not started yet: see `rookery status`")
}

// wait answers when a container has ended. As Docker does, it sends the header first, so that a client may then start it.
func (s *server) wait(w http.ResponseWriter, r *http.Request, c *instance) error {
	condition := docker.WaitCondition(cmp.Or(r.FormValue("condition"), string(docker.WaitConditionNotRunning)))
	switch condition {
	case docker.WaitConditionNotRunning, docker.WaitConditionNextExit, docker.WaitConditionRemoved:
	default:
		return fail(http.StatusBadRequest, "invalid condition: %q; write not-running, next-exit or removed", condition)
	}
	w.Header().Set("Content-Type", "application/json")
	if err := flush(w); err != nil {
		return err
	}
	last, err := s.awaitEnd(r.Context(), c, condition)
	answer := docker.WaitResponse{StatusCode: int64(last.lastEnd().ExitCode)}
	if err != nil {
		// Docker's client prints only the code.
		answer = docker.WaitResponse{StatusCode: engineFailed, Error: &docker.WaitExitError{Message: err.Error()}}
	}
	return send(w, answer)
}

// awaitEnd returns the last that was seen of a container. It follows it from pod to pod.
func (s *server) awaitEnd(ctx context.Context, c *instance, condition docker.WaitCondition) (*instance, error) {
	first := c
	ended := func(now *instance) bool {
		again := now.lastEnd().FinishedAt.After(first.lastEnd().FinishedAt.Time)
		stands := !now.Up() && now.State != container.Restarting && now.Status.State.Running == nil
		return condition != docker.WaitConditionRemoved && again || condition == docker.WaitConditionNotRunning && stands
	}
	for !ended(c) {
		if c.Pod != nil {
			done, err := s.cluster.follow(ctx, c.Pod, func(pod *v1.Pod) (bool, error) {
				c = newInstance(container.Of(pod, c.Spec.Name), c.view, c.in)
				return ended(c), nil
			})
			if done || err != nil {
				return c, err
			}
		}
		next, err := s.find(ctx, first.ID)
		if codeOf(err) == http.StatusNotFound {
			return c, nil
		} else if err != nil || !backoff.Sleep(ctx, fresh) { // it may have no pod to follow
			return c, cmp.Or(err, ctx.Err())
		}
		c = next
	}
	return c, nil
}
