package node

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// commit makes an image of a container, by the query of dockerwire.CommitPath. It counts as loaded by hand.
func commit(ctx context.Context, w *worker, name string, query url.Values) (any, error) {
	committer, has := w.a.cfg.Runtime.(runtime.Commits)
	if !has {
		return nil, errors.New("the container runtime cannot make an image of a container")
	}
	var id string
	w.mu.Lock()
	if actual := plan.Newest(w.view.sandbox, name); actual != nil {
		id = actual.ID
	}
	w.mu.Unlock()
	if id == "" {
		return nil, fmt.Errorf("container %s has not run on this peer: start it first", name)
	}
	image, err := committer.CommitContainer(ctx, id, runtime.Commit{
		Repository: query.Get("repo"), Tag: query.Get("tag"), Author: query.Get("author"), Message: query.Get("comment"),
		Changes: query["changes"], Pause: query.Get("pause") == "true",
	})
	if err == nil {
		err = w.a.images.Adopt(ctx, image)
	}
	return map[string]string{"Id": image}, err
}
