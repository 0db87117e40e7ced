package deploy

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// writeWorkload carries out the change of a workload, and has its containers start.
func (u *upgrade) writeWorkload(ctx context.Context, c *change) error {
	if err := u.beforeReplacing(ctx, c); err != nil {
		return err
	}
	if err := u.write(ctx, c); err != nil {
		return err
	}
	if u.options.NoRecreate && c.running != nil && c.action == keep {
		if err := u.rescale(ctx, c); err != nil {
			return err
		}
	}
	switch {
	case c.action == create:
		u.announce([]*workload{c.planned}, "Created")
	case c.runsAgain:
		return u.withoutOrders(ctx, c, u.orderAnew(ctx, c.running, podoptions.VerbStart, nil))
	case c.newPods:
		u.announce([]*workload{c.planned}, "Recreated")
	case u.options.NoStart, u.converges && c.running.hasDoneItsWork():
	case u.client.DryRun && !c.running.isActive():
		u.announce([]*workload{c.planned}, "Started")
	case u.client.DryRun:
		u.announce([]*workload{c.planned}, map[action]string{keep: "Unchanged", update: "Updated"}[c.action])
	default:
		return u.withoutOrders(ctx, c, u.start(ctx, c.running.scaledTo(c.planned), u.services, !u.options.NoDeps))
	}
	return nil
}

// withoutOrders starts a workload for a user whose role does not allow orders. A Job then loses the files of its last run.
func (u *upgrade) withoutOrders(ctx context.Context, c *change, failure error) error {
	switch {
	case !apierrors.IsForbidden(failure):
		return failure
	case c.running.Kind == kindJob:
		if err := u.discard(ctx, []*workload{c.running}); err != nil {
			return err
		}
		c.action = create
		return u.write(ctx, c)
	case c.running.Stopped && c.action == update: // that write has started it
		return u.release(ctx, c.running, u.services, nil)
	}
	return failure
}

// beforeReplacing gives the pods that may go their time to stop, and lets the next ones run.
func (u *upgrade) beforeReplacing(ctx context.Context, c *change) error {
	if c.running == nil || c.action == replace {
		return nil
	}
	if err := u.renewIDs(ctx, c); err != nil {
		return err
	}
	if grace := u.options.Wait.Grace; grace != nil && (c.newPods || c.planned.Replicas < c.running.Replicas) {
		if err := u.setStopTimeout(ctx, c.running, *grace); err != nil {
			return err
		}
	}
	if c.newPods && !u.options.NoStart {
		return u.release(ctx, c.running, u.services, nil)
	}
	return nil
}

// rescale gives a Deployment that is left as it is its planned number of replicas.
func (u *upgrade) rescale(ctx context.Context, c *change) error {
	if c.running.Kind != kindDeployment || c.running.Replicas == c.planned.Replicas {
		return nil
	}
	described := c.running.Description
	described.Replicas = c.planned.Replicas
	annotations := map[string]any{container.DescriptionAnnotation: jsonOf(described)}
	for _, name := range []string{replica.FirstAnnotation, compose.SeveralAnnotation} {
		if annotations[name] = nil; metav1.HasAnnotation(c.planned.ObjectMeta, name) {
			annotations[name] = c.planned.Annotations[name]
		}
	}
	if claims := c.planned.Annotations[replica.ClaimsAnnotation]; claims != "" { // else those of its template stay
		annotations[replica.ClaimsAnnotation] = claims
	}
	patch := map[string]any{"metadata": map[string]any{"annotations": annotations}}
	if !c.running.Stopped {
		patch["spec"] = map[string]any{"replicas": described.Replicas}
	}
	return u.patch(ctx, c.key(), patch)
}

// scaledTo returns a copy of the workload without the pods that go when it has as many replicas as another.
func (w workload) scaledTo(planned *workload) *workload {
	if w.Kind == kindDeployment {
		all := replica.Of(w.Current)
		w.Replicas, w.Current = planned.Replicas, nil
		for _, r := range all[:min(len(all), int(planned.Replicas))] {
			w.Current = append(w.Current, r.Pod)
		}
	}
	return &w
}
