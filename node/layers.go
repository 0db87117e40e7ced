package node

import (
	"context"
	"errors"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// errTorn is why a container does not get its writable layer: see [plan.Memory.Torn].
var errTorn = errors.New("the container keeps exiting since its machine stopped abruptly, which may have damaged them")

// inheritLayer gives a container that was just created the writable layer of its last run, if it keeps that.
func (w *worker) inheritLayer(ctx context.Context, pod *v1.Pod, sandbox *runtime.Sandbox, name, id string) error {
	if !w.a.layers.Keeps(pod, name) {
		return nil
	}
	w.mu.Lock()
	torn := w.memory[name].Torn(time.Now())
	w.mu.Unlock()
	if torn {
		return errTorn
	}
	return w.a.layers.Inherit(ctx, pod, name, id, sandbox.Containers)
}

// tellLayer reports a failure to keep a writable layer. That holds up neither a start nor a removal.
func (w *worker) tellLayer(err error) {
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return
	case errors.Is(err, runtime.ErrLogNotKept):
		w.event(v1.EventTypeWarning, "LogNotKept", "Error: %v", err)
	default:
		w.event(v1.EventTypeWarning, "LayerNotKept", "Files outside the volumes are reset to the image's: %v", err)
	}
	w.a.log.Warn("keep writable layer", "pod", w.name(), "err", err)
}

// sweepLayers removes the writable layers that are outdated.
func (a *Agent) sweepLayers(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := a.layers.Sweep(call, func(pod types.UID, container string) (here, waits bool) {
		w := a.worker(pod)
		if w == nil {
			return false, false
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		c := plan.Newest(w.view.sandbox, container)
		return true, c == nil || c.State != runtime.Running || !w.view.sandbox.Running
	})
	if err != nil && ctx.Err() == nil {
		a.log.Warn("remove outdated writable layers", "err", err)
	}
}
