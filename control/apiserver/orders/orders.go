// Package orders serves the subresources start, stop, restart, kill, pause and unpause of pods, which act on one
// container as Docker's verbs do. It stores each as a podoptions.Order, which the pod's peer carries out. So a user needs
// no right to change pods or workloads. Containers that need new pods, as those of a Job do, start by the subresources
// start and restart of their workload. Package apiserver has authorized the request.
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
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/internal/pointers"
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
	switch changes, err := decide(pod, container, verb); {
	case errors.Is(err, errRunsOnce) && rerun.Applies(pod):
		job := metav1.GetControllerOfNoCopy(pod)
		return s.runAgain(ctx, workloadOrder{order, job.Kind, pod.Namespace, job.Name, job.UID, dryRun})
	case err != nil || dryRun:
		return dockerwire.OrderAnswer{Unchanged: !changes}, err
	case !changes: // this completes an order that was stored by half
		return dockerwire.OrderAnswer{Unchanged: true}, s.record(ctx, pod, container, verb)
	}
	return dockerwire.OrderAnswer{Order: order.ID}, s.store(ctx, pod, container, order)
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

// store writes an order into the pod, and into the workload what holds for the pod's successors. A failure in between
// never leaves a successor stopped that should run.
func (s Server) store(ctx context.Context, pod *v1.Pod, container string, order podoptions.Order) error {
	if !order.Verb.Halts() {
		if err := s.record(ctx, pod, container, order.Verb); err != nil {
			return err
		}
	}
	patch := patch{}.with(pod.UID, "metadata", "uid").with(order.String(), "metadata", "annotations", podoptions.OrderPrefix+container).json()
	_, err := s.Client.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.MergePatchType, patch, patchOptions())
	if err != nil || !order.Verb.Halts() {
		return err
	}
	return s.record(ctx, pod, container, order.Verb)
}

// record sets or removes the [replica.HaltedLabel] of a container.
func (s Server) record(ctx context.Context, pod *v1.Pod, container string, verb podoptions.Verb) error {
	kind, name := workloads.Of(pod)
	if kind != "Deployment" && kind != "DaemonSet" && kind != "Job" || pod.Annotations[podoptions.Annotation] == "" {
		return nil
	}
	number, err := s.numberOf(ctx, pod)
	if err != nil {
		return err
	}
	var value any
	if verb.Halts() {
		value = verb
	}
	patch := patch{}.with(value, "metadata", "labels", replica.HaltedLabel(container, number)).json()
	switch kind {
	case "Deployment":
		_, err = s.Client.AppsV1().Deployments(pod.Namespace).Patch(ctx, name, types.MergePatchType, patch, patchOptions())
	case "DaemonSet":
		_, err = s.Client.AppsV1().DaemonSets(pod.Namespace).Patch(ctx, name, types.MergePatchType, patch, patchOptions())
	default:
		_, err = s.Client.BatchV1().Jobs(pod.Namespace).Patch(ctx, name, types.MergePatchType, patch, patchOptions())
	}
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// numberOf also knows that of a pod which an earlier version has made.
func (s Server) numberOf(ctx context.Context, pod *v1.Pod) (int, error) {
	if n := replica.Number(pod); n != 0 {
		return n, nil
	}
	siblings, err := s.Client.CoreV1().Pods(pod.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labels.Set(pod.Labels).String()})
	if err != nil {
		return 0, err
	}
	for _, r := range replica.Of(pointers.To(siblings.Items)) {
		if r.Pod.UID == pod.UID {
			return r.Number, nil
		}
	}
	return 1, nil
}

func refusal(code int32, reason metav1.StatusReason, message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: code, Reason: reason, Message: message}}
}
