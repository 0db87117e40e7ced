package node

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// takeOrders has the memories take up the orders of the pod's containers. Called with mu.
func (w *worker) takeOrders() {
	for _, c := range w.pod.Spec.Containers {
		m, order := w.memory[c.Name], podoptions.OrderOf(w.pod, c.Name)
		if order.ID == m.Order.ID {
			continue
		}
		m.Take(order)
		// A daemon that has lost the pod's state must not start a container a second time.
		m.Obeyed = order.ID != "" && podoptions.ReportOf(w.pod, c.Name).Order == order.ID
		w.setup.failures, w.setup.retryAt, w.setup.refusal, w.setup.withheld = 0, time.Time{}, nil, nil
		delete(w.obstacles, "")
		delete(w.obstacles, c.Name)
		delete(w.obstacles, orphanedKey)
		for _, init := range w.pod.Spec.InitContainers { // it may be what the container waits for
			w.memory[init.Name].TryAtOnce()
			delete(w.obstacles, init.Name)
		}
	}
	if t := w.busy[""]; t != nil && t.Kind == plan.SetupVolumes && plan.Parked(w.pod, w.memory) {
		t.cancel() // a volume may be on a peer that is away
	}
}

// parked tells whether orders have left the pod without a sandbox, and so without a need for its volumes. Called with mu.
func (w *worker) parked() bool {
	return w.view.known && w.view.sandbox == nil && w.busy[""] == nil && plan.Parked(w.pod, w.memory)
}

// freeze pauses a container, or lets it go on. After a failure it delays the next try.
func (w *worker) freeze(ctx context.Context, name, id string, paused bool) {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := w.a.cfg.Runtime.PauseContainer(call, id, paused)
	w.mu.Lock()
	w.container(id).thawed = time.Now()
	w.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		w.containerEvent(name, v1.EventTypeWarning, "FailedPause", "Error: %v", err)
		backoff.Sleep(ctx, retryEngine)
	}
}

// pausedByUser tells whether a container is paused, or has been since a time.
func (w *worker) pausedByUser(name, id string, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	actual := plan.Newest(w.view.sandbox, name)
	return w.memory[name].Order.Verb == podoptions.VerbPause || actual != nil && actual.Paused || w.container(id).thawed.After(since)
}

// signals adds the route that sends a signal, by its number, to a container's first process.
func (a *Agent) signals(mux *http.ServeMux) {
	mux.HandleFunc("POST /signal/{namespace}/{pod}/{container}/{signal}", func(w http.ResponseWriter, r *http.Request) {
		number, err := strconv.ParseUint(r.PathValue("signal"), 10, 7)
		switch pod := (streams{a}).find(r.PathValue("namespace"), r.PathValue("pod")); {
		case err != nil:
			http.Error(w, "a signal is a number", http.StatusBadRequest)
		case pod == nil:
			http.Error(w, fmt.Sprintf("pod %q is not on this peer", r.PathValue("pod")), http.StatusNotFound)
		default:
			if err := pod.signal(r.Context(), r.PathValue("container"), syscall.Signal(number)); err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
			}
		}
	})
}

func (w *worker) signal(ctx context.Context, name string, signal syscall.Signal) error {
	w.mu.Lock()
	actual := plan.Newest(w.view.sandbox, name)
	runs := actual != nil && actual.State == runtime.Running
	if runs && stopsBy(w.pod, name, signal) {
		w.memory[name].Signalled = time.Now()
	}
	w.mu.Unlock()
	if !runs {
		return fmt.Errorf("container %s is not running", name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return w.a.cfg.Runtime.SignalContainer(ctx, actual.ID, signal)
}

// stopsBy tells whether a user means a container to end by a signal. As in Docker, any does if it has no stop signal.
func stopsBy(pod *v1.Pod, container string, signal syscall.Signal) bool {
	options, _ := podoptions.Of(pod.Annotations) // the API admits no invalid ones
	own := strings.TrimPrefix(strings.ToUpper(options.Container(container).StopSignal), "SIG")
	return own == "" || own == strconv.Itoa(int(signal)) || "SIG"+own == unix.SignalName(signal)
}

// deletionGrace is the time that the containers of a deleted pod have to end.
func deletionGrace(pod *v1.Pod, gone bool) time.Duration {
	grace := plan.PodGrace(pod)
	switch given := pod.DeletionGracePeriodSeconds; {
	case given == nil && gone:
		return 0 // removed from the API without a word: by force
	case given != nil && time.Duration(*given)*time.Second != grace:
		return time.Duration(*given) * time.Second
	}
	if seconds, err := strconv.ParseUint(pod.Annotations[podoptions.StopTimeoutAnnotation], 10, 31); err == nil {
		grace = time.Duration(seconds) * time.Second
	}
	for _, c := range pod.Spec.Containers { // a drain takes no time from a stop that is under way
		if order := podoptions.OrderOf(pod, c.Name); order.Timeout != nil && podoptions.StateOf(pod, c.Name).Pending != "" {
			grace = max(grace, time.Duration(*order.Timeout)*time.Second)
		}
	}
	return grace
}

// removesItself tells whether a pod has finished, and is to be deleted then.
func removesItself(pod *v1.Pod) bool {
	return pod.Annotations[podoptions.AutoRemoveAnnotation] == "true" && podutil.IsPodTerminal(pod)
}
