package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout/reload"
)

// Preview says what an undo to a Checkpoint does, or fails if the old version could not run afterwards.
func (c Client) Preview(ctx context.Context, cp *checkpoint.Checkpoint) (Plan, error) {
	steps, err := c.Checkpoints.Steps(ctx, cp)
	if err != nil {
		return Plan{}, fmt.Errorf("nothing was changed: %w", err)
	}
	outcome, err := c.Checkpoints.Outcome(ctx, cp.Ref())
	if err != nil {
		return Plan{}, err
	}
	plan, err := c.plan(ctx, steps, cp.CreationTimestamp.Time)
	plan.Checkpoint, plan.TakenAt = cp.Name, cp.Status.TakenAt.Time
	plan.Served = outcome.Served || outcome.OldServes || len(cp.Status.Outcome.Stayed) > 0 // a linked one too
	for _, claim := range cp.Select(checkpoint.Request{}).Claims {
		plan.Claims = append(plan.Claims, Claim{claim, Restored})
		// The restore itself tells of a claim that cannot be read.
		if live, unread := c.API.CoreV1().PersistentVolumeClaims(cp.Namespace).Get(ctx, claim, metav1.GetOptions{}); unread == nil {
			for _, other := range claimref.Borrowers(live) {
				plan.Notes = append(plan.Notes, fmt.Sprintf("Project %s shares claim %s: it restarts, and what it has written "+
					"there goes back too.", other, claim))
			}
		}
	}
	for _, claim := range cp.Status.Uncovered {
		plan.Claims = append(plan.Claims, Claim{claim, Stays})
	}
	for _, claim := range cp.Status.Deleted {
		plan.Claims = append(plan.Claims, Claim{claim, Deleted})
	}
	return plan, err
}

// plan is that of the workloads. began is when their update did; zero: that is not known.
func (c Client) plan(ctx context.Context, steps []checkpoint.Step, began time.Time) (Plan, error) {
	plan := Plan{Workloads: []Workload{}, Notes: []string{}}
	for _, step := range steps {
		w := Workload{Kind: step.Kind, Name: step.Name, Stopped: step.To == nil}
		plan.Notes = append(plan.Notes, managers(step.History.Object)...)
		if step.To != nil {
			notes, err := c.configuration(ctx, step, began)
			if err != nil {
				return Plan{}, err
			}
			w.Revision = step.To.Number
			plan.Notes = append(plan.Notes, slices.Concat(notes, otherClaims(step))...) // never nil, which JSON has as null
			for _, container := range step.To.Template.Spec.Containers {
				w.Images = append(w.Images, container.Image)
			}
		}
		plan.Workloads = append(plan.Workloads, w)
	}
	slices.Sort(plan.Notes)
	plan.Notes = slices.Compact(plan.Notes)
	return plan, nil
}

// otherClaims has a note if the old version mounts other claims in the place of the present ones, as after the restore
// of a snapshot.
func otherClaims(step checkpoint.Step) []string {
	if step.History.Template == nil {
		return nil
	}
	now, then := sets.New(health.Claims(&step.History.Template.Spec)...), sets.New(health.Claims(&step.To.Template.Spec)...)
	left, taken := sets.List(now.Difference(then)), sets.List(then.Difference(now))
	if len(left) == 0 || len(taken) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s %s gets other data: it mounts claim %s again, in the place of %s",
		step.Kind, step.Name, strings.Join(taken, ", "), strings.Join(left, ", "))}
}

// managers has notes on what else writes a workload.
func managers(workload metav1.Object) (notes []string) {
	if release := workload.GetAnnotations()["meta.helm.sh/release-name"]; release != "" {
		notes = append(notes, fmt.Sprintf("the rest of the Helm release stays: run `helm rollback %s` afterwards", release))
	}
	if source := workload.GetLabels()[workloads.SourceLabel]; source != "" {
		notes = append(notes, "the Source "+source+" applies its own revision again, unless it is on hold or deleted")
	} else if workload.GetAnnotations()[composeServices] != "" {
		notes = append(notes, "the Compose file stays as it is, and brings the new version again when it is applied")
	}
	return notes
}

// configuration fails if a ConfigMap or Secret of the old version is gone, and otherwise has notes on what does not go
// back with it. Compose and Kustomize name these by their content, so that the old template has the old ones.
func (c Client) configuration(ctx context.Context, step checkpoint.Step, began time.Time) (notes []string, err error) {
	for _, ref := range reload.References(&step.To.Template.Spec) {
		var o metav1.Object
		if ref.Kind == reload.ConfigMap {
			o, err = c.API.CoreV1().ConfigMaps(step.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		} else {
			o, err = c.API.CoreV1().Secrets(step.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		}
		switch name := ref.Kind + "/" + ref.Name; {
		case apierrors.IsNotFound(err) && ref.Optional:
		case apierrors.IsNotFound(err):
			return nil, refuse("revision %d of %s needs %s, which is gone: create it again first",
				step.To.Number, step.Name, name)
		case apierrors.IsForbidden(err):
			notes = append(notes, name+" could not be checked, and stays as it is")
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", name, err)
		case began.IsZero():
		case lastChange(o).After(began.Add(-sameUpdate)) && o.GetCreationTimestamp().Time.Before(lastChange(o)):
			notes = append(notes, name+" was changed in place with the update or since, and stays as it is")
		}
	}
	return notes, nil
}

// sameUpdate is how long before its workloads an update may have changed their configuration.
const sameUpdate = 5 * time.Minute

func lastChange(o metav1.Object) (last time.Time) {
	for _, entry := range o.GetManagedFields() {
		if entry.Time != nil && entry.Time.After(last) {
			last = entry.Time.Time
		}
	}
	return last
}
