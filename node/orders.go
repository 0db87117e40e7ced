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

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// takeOrders has the memories take up the orders of the pod's containers.
func (s *podState) takeOrders() {
	for _, c := range s.pod.Spec.Containers {
		m, order := s.memory[c.Name], podoptions.OrderOf(s.pod, c.Name)
		if order.ID == m.Order.ID {
			continue
		}
		m.Take(order)
		// A daemon that has lost the pod's state must not start a container a second time.
		m.Obeyed = order.ID != "" && podoptions.ReportOf(s.pod, c.Name).Order == order.ID
		s.setup.resetBackoff()
		s.setup.refusal, s.setup.withheld = nil, nil
		delete(s.obstacles, wholePod)
		delete(s.obstacles, c.Name)
		delete(s.obstacles, orphanedKey)
		for _, init := range s.pod.Spec.InitContainers { // the container may be waiting for it
			s.memory[init.Name].TryAtOnce()
			delete(s.obstacles, init.Name)
		}
	}
	if plan.Parked(s.pod, s.memory) {
		s.tasks.cancelIf(plan.SetupVolumes) // a volume may be on a peer that is away
	}
}

// parked reports whether orders have left the pod without a sandbox, so that it does not need its volumes.
func (s *podState) parked() bool {
	return s.view.known && s.view.sandbox == nil && s.tasks[wholePod] == nil && plan.Parked(s.pod, s.memory)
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

// signal sends a signal to a running container.
func (w *worker) signal(ctx context.Context, name string, signal syscall.Signal) error {
	var id string
	w.call(func(s *podState) {
		if actual := plan.Newest(s.view.sandbox, name); actual != nil && actual.State == runtime.Running {
			if id = actual.ID; stopsBy(s.options.Container(name).StopSignal, signal) {
				s.memory[name].Signalled = time.Now()
			}
		}
	})
	if id == "" {
		return fmt.Errorf("container %s is not running", name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return w.snapshot().a.cfg.Runtime.SignalContainer(ctx, id, signal)
}

// stopsBy reports whether a user means a signal to end a container. As in Docker, any signal does if there is no stop signal.
func stopsBy(stopSignal string, signal syscall.Signal) bool {
	own := strings.TrimPrefix(strings.ToUpper(stopSignal), "SIG")
	return own == "" || own == strconv.Itoa(int(signal)) || "SIG"+own == unix.SignalName(signal)
}
