package node

import (
	"context"
	"errors"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/runtime"
)

// errTorn is why a container does not get its writable layer: see [plan.Memory.Torn].
var errTorn = errors.New("the container keeps exiting since its machine stopped abruptly, which may have damaged them")

// reportLayer reports a failure to keep a writable layer. That holds up neither a start nor a removal.
func (p podContext) reportLayer(err error) {
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return
	case errors.Is(err, runtime.ErrLogNotKept):
		p.event(v1.EventTypeWarning, "LogNotKept", "Error: %v", err)
	default:
		p.event(v1.EventTypeWarning, "LayerNotKept", "Files outside the volumes are reset to the image's: %v", err)
	}
	p.warn("keep writable layer", "err", err)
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
		snap := w.snapshot()
		c := snap.newest(container)
		return true, c == nil || c.State != runtime.Running || !snap.sandbox.Running
	})
	if err != nil && ctx.Err() == nil {
		a.log.Warn("remove outdated writable layers", "err", err)
	}
}
