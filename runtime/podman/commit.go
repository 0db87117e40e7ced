package podman

import (
	"context"
	"fmt"
	"strings"

	"github.com/containers/podman/v4/pkg/bindings/containers"

	"github.com/rundigitalplatform/rookery/runtime"
)

var _ runtime.Commits = (*Runtime)(nil)

// CommitContainer implements runtime.Commits. Only Docker's format of images has a message.
func (r *Runtime) CommitContainer(ctx context.Context, id string, c runtime.Commit) (string, error) {
	image, err := call(ctx, r.engine, func(ctx context.Context) (string, error) {
		made, err := containers.Commit(ctx, id, &containers.CommitOptions{
			Repo: &c.Repository, Tag: &c.Tag, Author: &c.Author, Comment: &c.Message, Changes: c.Changes, Pause: &c.Pause,
			Format: new("docker"),
		})
		return made.ID, err
	})
	if err != nil {
		return "", fmt.Errorf("commit container %s: %w", id, err)
	}
	return "sha256:" + strings.TrimPrefix(image, "sha256:"), nil
}
