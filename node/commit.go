package node

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/rundigitalplatform/rookery/runtime"
)

// commit makes an image of a container, by the query of dockerwire.CommitPath. It counts as loaded by hand.
func commit(ctx context.Context, snap *snapshot, name string, query url.Values) (any, error) {
	committer, has := snap.a.cfg.Runtime.(runtime.Commits)
	if !has {
		return nil, errors.New("the container runtime cannot make an image of a container")
	}
	actual := snap.newest(name)
	if actual == nil {
		return nil, fmt.Errorf("container %s has not run on this peer: start it first", name)
	}
	image, err := committer.CommitContainer(ctx, actual.ID, runtime.Commit{
		Repository: query.Get("repo"), Tag: query.Get("tag"), Author: query.Get("author"), Message: query.Get("comment"),
		Changes: query["changes"], Pause: query.Get("pause") == "true",
	})
	if err == nil {
		err = snap.a.images.Adopt(ctx, image)
	}
	return map[string]string{"Id": image}, err
}
