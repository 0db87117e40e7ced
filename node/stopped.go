package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/layers"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/stream"
	"github.com/rundigitalplatform/rookery/runtime"
)

// holderTimeout bounds the search for a holder, for which a person waits.
const holderTimeout = 15 * time.Second

// stopped adds the routes for a container whose pod is gone and whose layer is kept: how it has ended, and its log.
func (a *Agent) stopped(mux *http.ServeMux) {
	handle := func(path string, answer func(http.ResponseWriter, *http.Request, runtime.Container)) {
		mux.HandleFunc("GET /stopped/{namespace}/{uid}/{container}"+path, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), holderTimeout)
			defer cancel()
			container := r.PathValue("container")
			switch holder, found, err := a.layers.Holder(ctx, r.PathValue("namespace"), types.UID(r.PathValue("uid")), container); {
			case err != nil && ctx.Err() != nil:
				http.Error(w, fmt.Sprintf("Podman on %s does not answer: see `rookery status`", a.cfg.Name), http.StatusGatewayTimeout)
			case err != nil:
				http.Error(w, err.Error(), http.StatusInternalServerError)
			case !found:
				http.Error(w, fmt.Sprintf("%s keeps nothing of container %q of that pod", a.cfg.Name, container), http.StatusNotFound)
			default:
				answer(w, r, holder)
			}
		})
	}
	handle("", func(w http.ResponseWriter, _ *http.Request, holder runtime.Container) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(layers.EndOf(holder)); err != nil {
			a.log.Debug("send a container's end", "err", err) // who asked is gone
		}
	})
	handle("/log", func(w http.ResponseWriter, r *http.Request, holder runtime.Container) {
		stream.Log(w, r, a.cfg.Runtime, holder.ID, a.log)
	})
}

// holder returns the container that keeps the files and the log of a container which has run, but not in the pod's present
// sandbox. It waits while they move there.
func (w *worker) holder(name string) (_ runtime.Container, found bool) {
	ctx, cancel := context.WithTimeout(w.ctx, holderTimeout)
	defer cancel()
	snap := w.snapshot()
	for snap.podTask == plan.RemoveSandbox && backoff.Sleep(ctx, 20*time.Millisecond) {
		snap = w.snapshot()
	}
	a, pod, c, actual := snap.a, snap.pod, snap.containers[name], snap.newest(name)
	if !c.created && !c.halted || actual != nil && actual.State != runtime.Created || !a.layers.Keeps(pod, snap.options, name) {
		return runtime.Container{}, false
	}
	for _, uid := range append([]types.UID{pod.UID}, keptlayers.On(a.cfg.Name, pod.Annotations)...) {
		if holder, found, err := a.layers.Holder(ctx, pod.Namespace, uid, name); err != nil {
			snap.warn("look for the log of an earlier run", "container", name, "err", err)
		} else if found {
			return holder, true
		}
	}
	return runtime.Container{}, false
}
