package deploy

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/checkpoint"
)

// closeTime bounds the closing of a Checkpoint, which is also done after Ctrl-C.
const closeTime = 5 * time.Second

// arm has the project's replicated volumes snapshotted at one moment, before the first new container starts. An `up`
// goes on without that if it cannot be had.
func (u *upgrade) arm(ctx context.Context) {
	starts := func(c *change) bool { return c.planned != nil && (c.newPods || c.action == create) }
	if u.client.DryRun || len(u.before.workloads) == 0 || len(u.before.objects.of(kindClaim)) == 0 ||
		!slices.ContainsFunc(u.changes, starts) {
		return
	}
	all := slices.Clone(u.before.workloads)
	for _, c := range filter(u.changes, starts) {
		all = append(all, c.planned)
	}
	var covered []checkpoint.Workload
	for _, w := range filter(all, func(w *workload) bool { return w.kind != kindPod }) {
		covered = append(covered, checkpoint.Workload{Namespace: u.Namespace, Kind: w.kind, Name: w.Name})
	}
	name := time.Now().UTC().Format("up-20060102-150405-") + strings.ToLower(rand.Text()[:5])
	var err error
	u.armed, err = checkpoint.ClientOf(u.api, u.dynamic).Arm(ctx, name, checkpoint.ByCompose+u.Name, covered)
	if err != nil && !apierrors.IsNotFound(err) { // the cluster runs a version without Checkpoints
		u.warn("volumes", "are updated without a common checkpoint: %v", err)
	}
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
