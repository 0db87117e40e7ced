package dockerapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
		case c.pod.Name != "":
			err = s.cluster.call(r.Context(), http.MethodPost, dockerwire.OrderPath(c.pod.Namespace, c.pod.Name, verb), asked, &answer)
		case verb == podoptions.VerbStart, verb == podoptions.VerbRestart:
			of := metav1.GetControllerOfNoCopy(c.pod)
			err = s.cluster.call(r.Context(), http.MethodPost, dockerwire.WorkloadOrderPath(c.pod.Namespace, of.Kind, of.Name, verb), asked, &answer)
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
			return fmt.Errorf("cannot %s container %s: %w", verb, c.name, err)
		case answer.Unchanged:
			w.WriteHeader(http.StatusNotModified)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
		return nil
	}
}

func orderOf(r *http.Request, verb podoptions.Verb, c *instance) (dockerwire.OrderRequest, error) {
	asked := dockerwire.OrderRequest{Container: c.spec.Name, UID: c.pod.UID, Signal: r.FormValue("signal")}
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
	done, err := s.cluster.follow(ctx, c.pod, func(pod *v1.Pod) (bool, error) { return health.OfOrder(pod, c.spec.Name, id) })
	if err == nil && !done && !verb.Stops() {
		return fail(http.StatusConflict, "its pod was removed meanwhile: see `docker ps`")
	}
	return err
}

// awaitNewPod returns when a container has started in another pod than the one that it had.
func (s *server) awaitNewPod(ctx context.Context, c *instance) error {
	isNext := func(now *instance) bool { // by name: a socket may not know the ID of one that was only created
		return now.name == c.name && now.pod.Namespace == c.pod.Namespace && now.pod.Name != "" && now.pod.UID != c.pod.UID
	}
	for began := time.Now(); time.Since(began) < newPodTime && backoff.Sleep(ctx, settle); {
		v, err := s.look(ctx)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(v.all, isNext); i >= 0 {
			if started, err := health.OfFirstStart(v.all[i].pod, c.spec.Name); started || err != nil {
				return err
			}
		}
	}
	return fail(http.StatusGatewayTimeout, "the order is stored, but it has not started yet: see `rookery status`")
}

// wait answers when a container has ended. As Docker does, it sends the header first, so that a client may then start it.
func (s *server) wait(w http.ResponseWriter, r *http.Request, c *instance) error {
	condition := container.WaitCondition(cmp.Or(r.FormValue("condition"), string(container.WaitConditionNotRunning)))
	switch condition {
	case container.WaitConditionNotRunning, container.WaitConditionNextExit, container.WaitConditionRemoved:
	default:
		return fail(http.StatusBadRequest, "invalid condition: %q; write not-running, next-exit or removed", condition)
	}
	w.Header().Set("Content-Type", "application/json")
	if err := flush(w); err != nil {
		return err
	}
	last, err := s.awaitEnd(r.Context(), c, condition)
	answer := container.WaitResponse{StatusCode: int64(last.lastEnd().ExitCode)}
	if err != nil {
		// Docker's client prints only the code.
		answer = container.WaitResponse{StatusCode: engineFailed, Error: &container.WaitExitError{Message: err.Error()}}
	}
	return send(w, answer)
}

// awaitEnd returns the last that was seen of a container. It follows it from pod to pod.
func (s *server) awaitEnd(ctx context.Context, c *instance, condition container.WaitCondition) (*instance, error) {
	first := c
	ended := func(now *instance) bool {
		again := now.lastEnd().FinishedAt.After(first.lastEnd().FinishedAt.Time)
		stands := !now.alive() && now.State != container.StateRestarting && now.status.State.Running == nil
		return condition != container.WaitConditionRemoved && again || condition == container.WaitConditionNotRunning && stands
	}
	for !ended(c) {
		done, err := s.cluster.follow(ctx, c.pod, func(pod *v1.Pod) (bool, error) {
			c = newInstance(pod, c.spec)
			return ended(c), nil
		})
		if done || err != nil {
			return c, err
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
