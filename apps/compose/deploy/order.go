package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// order has the peer of a container carry out a verb, and does not wait. It returns the order's ID, which is empty if
// there is nothing to wait for.
func (p *Project) order(ctx context.Context, c container.Container, verb podoptions.Verb, request dockerwire.OrderRequest) (string, error) {
	request.Container, request.UID = c.Spec.Name, c.Pod.UID
	answer, err := p.post(ctx, dockerwire.OrderPath(p.Namespace, c.PodName(), verb), request)
	if err != nil && !isDeleted(err) { // the successor of a pod that is gone is ordered when it is seen
		return "", fmt.Errorf("%s container %s: %w", verb, c.Name, err)
	}
	return answer.Order, nil
}

// isDeleted reports whether the API has no such object. An agent that does not know a pod yet answers 404 too, but names
// no kind.
func isDeleted(err error) bool {
	status, is := errors.AsType[*apierrors.StatusError](err)
	return is && apierrors.IsNotFound(err) && status.ErrStatus.Details != nil && status.ErrStatus.Details.Kind != ""
}

// orderAnew has the cluster start the containers of a workload in new pods, and does not wait.
func (p *Project) orderAnew(ctx context.Context, w *workload, verb podoptions.Verb, timeout *int64) error {
	p.announce([]*workload{w}, "Starting")
	_, err := p.post(ctx, dockerwire.WorkloadOrderPath(p.Namespace, w.Kind, w.Name, verb), dockerwire.OrderRequest{UID: w.UID, Timeout: timeout})
	if err != nil {
		return fmt.Errorf("%s container %s: %w", verb, w.FirstName(), err)
	}
	return nil
}

// post sends an order.
func (p *Project) post(ctx context.Context, path string, request dockerwire.OrderRequest) (answer dockerwire.OrderAnswer, _ error) {
	post := p.api.CoreV1().RESTClient().Post().AbsPath(path).
		SetHeader("Content-Type", "application/json").SetHeader("Accept", "application/json").Body([]byte(jsonOf(request)))
	if p.client.DryRun {
		post = post.Param("dryRun", metav1.DryRunAll)
	}
	result := post.Do(ctx)
	body, _ := result.Raw() // Error has the Status too
	err := result.Error()
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}
	return answer, err
}

// orders are those of one verb, which are given once for each container of each pod, and then followed.
type orders struct {
	*Project
	verb    podoptions.Verb
	request dockerwire.OrderRequest

	mu    sync.Mutex
	given map[place]receipt
}

// place is a container in one pod.
type place struct {
	pod       types.UID
	container string
}

// receipt has the IDs of an order and of the one before it, which a watch may still show.
type receipt struct{ id, before string }

func (p *Project) orders(verb podoptions.Verb, request dockerwire.OrderRequest) *orders {
	return &orders{Project: p, verb: verb, request: request, given: map[place]receipt{}}
}

// give orders those of the containers that have a pod and were not ordered yet, and says so with status unless that is "".
func (o *orders) give(ctx context.Context, all []container.Container, status string) error {
	return each(filter(all, func(c container.Container) bool { return c.Pod != nil && !o.has(c) }), func(_ int, c container.Container) error {
		if status != "" {
			o.progress("Container", c.Name, status)
		}
		id, err := o.order(ctx, c, o.verb, o.request)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.given[place{c.Pod.UID, c.Spec.Name}] = receipt{id, podoptions.OrderOf(c.Pod, c.Spec.Name).ID}
		return err
	})
}

func (o *orders) has(c container.Container) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, given := o.given[place{c.Pod.UID, c.Spec.Name}]
	return given
}

// done is [health.OfOrder] for a container that was ordered, or has no pod.
func (o *orders) done(c container.Container) (bool, error) {
	if c.Pod == nil || o.client.DryRun {
		return true, nil
	}
	r := o.given[place{c.Pod.UID, c.Spec.Name}]
	if r.id == "" || podoptions.OrderOf(c.Pod, c.Spec.Name).ID == r.before {
		return r.id == "", nil
	}
	done, err := health.OfOrder(c.Pod, c.Spec.Name, r.id)
	if err != nil {
		return done, fmt.Errorf("container %s: %w", c.Name, err)
	}
	return done, nil
}

// Pause freezes the running containers of these services, or of all.
func (p *Project) Pause(ctx context.Context, services []string) error {
	return p.freeze(ctx, services, podoptions.VerbPause, "Paused")
}

// Unpause lets them go on.
func (p *Project) Unpause(ctx context.Context, services []string) error {
	return p.freeze(ctx, services, podoptions.VerbUnpause, "Unpaused")
}

func (p *Project) freeze(ctx context.Context, services []string, verb podoptions.Verb, status string) error {
	o, said := p.orders(verb, dockerwire.OrderRequest{}), map[string]bool{}
	return p.until(ctx, func(s *snapshot) (bool, error) {
		all := filter(s.containers(services), func(c container.Container) bool {
			return !c.OneOff && c.Up()
		})
		if err := o.give(ctx, all, ""); err != nil {
			return false, err
		}
		for _, c := range all {
			if done, err := o.done(c); !done || err != nil {
				return false, err
			}
			if !said[c.Name] {
				said[c.Name] = true
				p.progress("Container", c.Name, status)
			}
		}
		return true, nil
	})
}

// Kill sends a signal, such as SIGHUP or 1, to the running containers of these services, or of all. After SIGKILL they
// stay stopped, and it returns when they have ended.
func (p *Project) Kill(ctx context.Context, services []string, signal string) error {
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	running := filter(s.containers(services), func(c container.Container) bool { return c.Active() })
	switch {
	case len(running) == 0:
		p.note("", "no container to kill")
		return nil
	case slices.Contains([]string{"KILL", "9"}, strings.TrimPrefix(strings.ToUpper(signal), "SIG")):
		_, err := p.stop(ctx, p.withCompanions(s, s.units(services, true)), podoptions.VerbKill, nil)
		return err
	}
	return each(running, func(_ int, c container.Container) error { return p.Signal(ctx, c, signal) })
}

// Signal sends one to the first process of a container.
func (p *Project) Signal(ctx context.Context, c container.Container, signal string) error {
	_, err := p.order(ctx, c, podoptions.VerbKill, dockerwire.OrderRequest{Signal: signal})
	if err == nil {
		p.progress("Container", c.Name, "Killed")
	}
	return err
}
