package node

import (
	"context"
	"fmt"
	"net/url"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// written returns the path of a file that one of the pod's containers has written outside its volumes, or "".
func written(ctx context.Context, w *worker, _ string, _ url.Values) (any, error) {
	engine, has := w.a.cfg.Runtime.(runtime.Writes)
	if !has { // its containers have no writable layers
		return "", nil
	}
	for _, c := range w.spec().Spec.Containers {
		var id string
		w.mu.Lock()
		if actual := plan.Newest(w.view.sandbox, c.Name); actual != nil {
			id = actual.ID
		}
		w.mu.Unlock()
		if id == "" {
			return nil, fmt.Errorf("container %s has not started yet", c.Name)
		}
		if path, err := engine.WrittenFile(ctx, id); path != "" || err != nil {
			return path, err
		}
	}
	return "", nil
}
