package node

import (
	"context"
	"fmt"
	"net/url"

	"github.com/rundigitalplatform/rookery/runtime"
)

// written returns the path of a file that one of the pod's containers has written outside its volumes, or "".
func written(ctx context.Context, snap *snapshot, _ string, _ url.Values) (any, error) {
	engine, has := snap.a.cfg.Runtime.(runtime.Writes)
	if !has { // its containers have no writable layers
		return "", nil
	}
	for _, c := range snap.pod.Spec.Containers {
		actual := snap.newest(c.Name)
		if actual == nil {
			return nil, fmt.Errorf("container %s has not started yet", c.Name)
		}
		if path, err := engine.WrittenFile(ctx, actual.ID); path != "" || err != nil {
			return path, err
		}
	}
	return "", nil
}
