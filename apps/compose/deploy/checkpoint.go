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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// closeTime bounds what a verb has to finish even after Ctrl-C, such as the closing of a Checkpoint.
const closeTime = 5 * time.Second

// arm has the project's replicated volumes snapshotted at one moment, before the first new container starts. It fails
// if they cannot be, except for a user who may not make Checkpoints, or if no changed workload has data.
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
	for _, w := range filter(all, func(w *workload) bool { return w.Kind != kindPod }) {
		covered = append(covered, checkpoint.Workload{Namespace: u.Namespace, Kind: w.Kind, Name: w.Name})
	}
	name := time.Now().UTC().Format("up-20060102-150405-") + strings.ToLower(rand.Text()[:5])
	client, starting := checkpoint.ClientOf(u.api, u.dynamic), filter(u.changes, starts)
	required := slices.ContainsFunc(starting, (*change).hasData)
	written := filter(u.changes, func(c *change) bool { return c.planned != nil && c.action != keep })
	var err error
	u.armed, err = client.Arm(ctx, func(cp *checkpoint.Checkpoint) {
		if cp.Spec.Required = required; len(written) == 1 {
			metav1.SetMetaDataAnnotation(&cp.ObjectMeta, checkpoint.SingleAnnotation, "true")
		}
	}, name, checkpoint.ByCompose+u.Name, covered)
	for _, ref := range u.armed { // one at most
		if required && slices.ContainsFunc(starting, u.irreversible) {
			err = takeNow(ctx, client, ref)
		}
	}
	switch {
	case err == nil:
	case !required, apierrors.IsForbidden(err), errors.Is(err, checkpoint.ErrUnanswered):
		u.warn("volumes", "are updated without a common checkpoint: %v", err)
	default:
		u.disarm(ctx, true)
		return fmt.Errorf("nothing was changed: %w. %s", err, withoutCheckpoint)
	}
	return nil
}

// hasData tells whether the planned workload mounts a claim, or links a workload whose data goes back with it.
func (c *change) hasData() bool {
	return len(health.Claims(&c.planned.Template.Spec)) > 0 || len(replica.Claims(c.planned)) > 0 ||
		len(checkpoint.Links(c.planned.Template.Annotations)) > 0
}

// irreversible tells whether a change deletes the workload that runs its services, and so the version to go back to.
func (u *upgrade) irreversible(c *change) bool {
	return c.action == replace && c.planned.Kind != kindJob ||
		slices.ContainsFunc(u.leaving, func(w *workload) bool { return w.runsAny(c.planned.serviceNames()) })
}

// takeNow has the snapshots taken while the old version runs, and waits for them. The leader limits the time.
func takeNow(ctx context.Context, client *checkpoint.Client, ref checkpoint.Ref) error {
	if err := client.Change(ctx, ref, func(cp *checkpoint.Checkpoint) bool { cp.Spec.Take = true; return true }); err != nil {
		return err
	}
	for backoff.Sleep(ctx, 200*time.Millisecond) {
		cp, err := client.Get(ctx, ref)
		if err == nil && cp.Blocks() {
			err = fmt.Errorf("the volumes could not be snapshotted: %s", cp.Status.Message)
		}
		if err != nil || !cp.Pending() {
			return err
		}
	}
	return ctx.Err()
}

const withoutCheckpoint = "Correct that, or wait if a machine has just failed, and try again. " +
	"To update without a checkpoint, give each service with volumes `deploy: {labels: {" +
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
