// Package orders serves the subresources start, stop, restart, kill, pause and unpause of pods, which act on one
// container as Docker's commands do. It stores the container's wanted state in its workload, and gives the pod a
// podoptions.Order, which the pod's peer carries out. So a user needs no right to change pods or workloads. Containers
// that need new pods, as those of a Job do, start by the subresources start and restart of their workload. Package
// apiserver has authorized the request.
package orders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"syscall"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/reply"
)

// Server answers the requests of [dockerwire.OrderRequest].
type Server struct {
	// Client has the server's own rights.
	Client kubernetes.Interface
	// Agent sends a request without a body to the agent of a node, and returns its refusal as an error.
	Agent func(ctx context.Context, node, method, path string) error
	// Fail answers with an error's Status.
	Fail func(http.ResponseWriter, *http.Request, error)
}

// Register adds the subresources to mux.
func (s Server) Register(mux *http.ServeMux) {
	handle := func(path string, take func(*http.Request) (dockerwire.OrderAnswer, error)) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if answer, err := take(r); err != nil {
				s.Fail(w, r, err)
			} else {
				reply.JSON(w, answer, nil)
			}
		})
	}
	for _, verb := range []podoptions.Verb{
		podoptions.VerbStart, podoptions.VerbStop, podoptions.VerbRestart, podoptions.VerbKill, podoptions.VerbPause, podoptions.VerbUnpause,
	} {
		handle(dockerwire.OrderPath("{namespace}", "{pod}", verb), func(r *http.Request) (dockerwire.OrderAnswer, error) { return s.take(r, verb) })
	}
	for _, kind := range []string{"Deployment", "DaemonSet", "Job"} {
		for _, verb := range []podoptions.Verb{podoptions.VerbStart, podoptions.VerbRestart} {
			handle(dockerwire.WorkloadOrderPath("{namespace}", kind, "{name}", verb), func(r *http.Request) (dockerwire.OrderAnswer, error) {
				return s.takeForWorkload(r, kind, verb)
			})
		}
	}
}

// read returns a request's body, and the order that it asks for.
func read(r *http.Request, verb podoptions.Verb) (asked dockerwire.OrderRequest, _ podoptions.Order, _ error) {
	err := reply.Read(r, &asked)
	order := podoptions.Order{ID: rand.String(10), Verb: verb, Timeout: asked.Timeout, AfterDependencies: asked.AfterDependencies}
	if err := cmp.Or(err, order.Validate()); err != nil {
		return asked, order, apierrors.NewBadRequest(err.Error())
	}
	return asked, order, nil
}

func (s Server) take(r *http.Request, verb podoptions.Verb) (none dockerwire.OrderAnswer, _ error) {
	asked, order, err := read(r, verb)
	if err != nil {
		return none, err
	}
	signal, err := parseSignal(asked.Signal)
	if err != nil {
		return none, apierrors.NewBadRequest(err.Error())
	}
	ctx, dryRun := r.Context(), r.URL.Query().Has("dryRun")
	pod, err := s.Client.CoreV1().Pods(r.PathValue("namespace")).Get(ctx, r.PathValue("pod"), metav1.GetOptions{})
	if err != nil {
		return none, err
	}
	container, err := s.find(ctx, pod, asked)
	if err != nil {
		return none, err
	}
	if verb == podoptions.VerbKill && signal != syscall.SIGKILL {
		if dryRun {
			return none, nil
		}
		return none, s.signal(ctx, pod, container, signal)
	}
	changes, err := decide(pod, container, verb)
	switch {
	case errors.Is(err, errRunsOnce) && rerun.Applies(pod):
		job := metav1.GetControllerOfNoCopy(pod)
		return s.runAgain(ctx, workloadOrder{order, job.Kind, pod.Namespace, job.Name, job.UID, dryRun})
	case err != nil || dryRun:
		return dockerwire.OrderAnswer{Unchanged: !changes}, err
	}
	return s.store(ctx, pod, container, order, changes)
}

// find returns the name of the container that is meant, if its peer can act on it.
func (s Server) find(ctx context.Context, pod *v1.Pod, asked dockerwire.OrderRequest) (string, error) {
	container := asked.Container
	if container == "" && len(pod.Spec.Containers) == 1 {
		container = pod.Spec.Containers[0].Name
	}
	switch {
	case asked.UID != "" && asked.UID != pod.UID:
		return "", apierrors.NewNotFound(v1.Resource("pods"), pod.Name)
	case !slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return c.Name == container }):
		return "", apierrors.NewBadRequest(fmt.Sprintf("pod %s has no container %q: name one of its containers", pod.Name, container))
	}
	return container, nil
}

func refusal(code int32, reason metav1.StatusReason, message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: code, Reason: reason, Message: message}}
}
