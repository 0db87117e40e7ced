package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/checkpoint"
)

// closeTime bounds the closing of a Checkpoint, which is also done after Ctrl-C.
const closeTime = 5 * time.Second

// arm has the project's replicated volumes snapshotted at one moment, before the first new container starts. It fails
// if they cannot be, except in a cluster or for a user without Checkpoints.
func (u *upgrade) arm(ctx context.Context) error {
	starts := func(c *change) bool { return c.planned != nil && (c.newPods || c.action == create) }
	if u.client.DryRun || len(u.before.workloads) == 0 || len(u.before.objects.of(kindClaim)) == 0 ||
		!slices.ContainsFunc(u.changes, starts) {
		return nil
	}
	all := slices.Clone(u.before.workloads)
	for _, c := range filter(u.changes, starts) {
		all = append(all, c.planned)
	}
	for _, c := range filter(u.changes, func(c *change) bool { return checkpoint.OptedOut(c.want) }) {
		all = filter(all, func(w *workload) bool { return w.key() != c.key() })
	}
	var covered []checkpoint.Workload
	for _, w := range filter(all, func(w *workload) bool { return w.kind != kindPod }) {
		covered = append(covered, checkpoint.Workload{Namespace: u.Namespace, Kind: w.kind, Name: w.Name})
	}
	name := time.Now().UTC().Format("up-20060102-150405-") + strings.ToLower(rand.Text()[:5])
	var err error
	u.armed, err = checkpoint.ClientOf(u.api, u.dynamic).Arm(ctx, name, checkpoint.ByCompose+u.Name, covered)
	switch {
	case err == nil, apierrors.IsNotFound(err): // the cluster runs a version without Checkpoints
	case apierrors.IsForbidden(err), errors.Is(err, checkpoint.ErrUnanswered):
		u.warn("volumes", "are updated without a common checkpoint: %v", err)
	default:
		return fmt.Errorf("nothing was changed: %w. %s", err, withoutCheckpoint)
	}
	return nil
}

const withoutCheckpoint = "To update without a checkpoint, give each service with volumes `deploy: {labels: {" +
	checkpoint.OptOutAnnotation + ": \"off\"}}`"

// blocked fails if the snapshots are known to have failed. The leader takes the update back then, whoever watches.
func (u *upgrade) blocked(ctx context.Context) error {
	for _, ref := range u.armed {
		if cp, err := checkpoint.ClientOf(u.api, u.dynamic).Get(ctx, ref); err == nil && cp.Blocks() {
			return fmt.Errorf("the services go back to their last version, since the volumes could not be snapshotted: %s. %s",
				cp.Status.Message, withoutCheckpoint)
		}
	}
	return nil
}

// disarm ends the update. Unless finished, pods of it may still be to come, so a Checkpoint that was not taken stays
// armed. The leader disarms it later.
func (u *upgrade) disarm(ctx context.Context, finished bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	client := checkpoint.ClientOf(u.api, u.dynamic)
	for _, ref := range u.armed {
		cp, err := client.Get(ctx, ref)
		if err == nil && (finished || !cp.Pending()) {
			err = client.Close(ctx, []checkpoint.Ref{ref})
		}
		if err != nil && !apierrors.IsNotFound(err) {
			u.warn("volumes", "their Checkpoint %s stays armed for 15 minutes: %v", ref.Name, err)
		}
	}
}
