package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/internal/layers"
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
