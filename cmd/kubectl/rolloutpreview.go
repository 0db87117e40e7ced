package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/rollout/reload"
)

// preview says what an undo to a Checkpoint does, or fails if the old version could not run afterwards.
func (d *dataUndo) preview(ctx context.Context, cp *checkpoint.Checkpoint) error {
	steps, err := d.checkpoints.Steps(ctx, cp)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	outcome, err := d.checkpoints.Outcome(ctx, cp.Ref())
	if err != nil {
		return err
	}
	var notes []string
	for _, step := range steps {
		some, err := d.configuration(ctx, step, cp.CreationTimestamp.Time)
		if err != nil {
			return err
		}
		notes = append(notes, some...)
	}
	d.say("Checkpoint %s was taken at %s.", cp.Name, moment(cp.Status.TakenAt.Time))
	for _, step := range steps {
		if name := strings.ToLower(step.Kind) + "/" + step.Name; step.To == nil {
			d.say("  %s came with the update, and is stopped", name)
		} else {
			d.say("  %s goes back to revision %d: %s", name, step.To.Number, imagesOf(&step.To.Template.Spec))
		}
	}
	for _, v := range cp.Status.Volumes {
		d.say("  claim %s loses all that was written since", v.Claim)
	}
	for _, claim := range cp.Status.Uncovered {
		d.say("  claim %s is not replicated, and stays as it is", claim)
	}
	for _, claim := range cp.Status.Deleted {
		d.say("  claim %s was deleted by the update, and does not come back: see `rookery volumes kept`", claim)
	}
	slices.Sort(notes)
	for _, note := range slices.Compact(notes) {
		d.say("  %s", note)
	}
	if outcome.Served || outcome.OldServes {
		d.say("The application has served since, so its users may lose writes.")
	}
	d.say("All pods of the update's workloads and of these claims are restarted. The replaced data is kept.")
	return nil
}

func imagesOf(spec *corev1.PodSpec) string {
	var images []string
	for _, c := range spec.Containers {
		images = append(images, c.Image)
	}
	return strings.Join(images, ", ")
}

// configuration fails if a ConfigMap or Secret of the old version is gone, and otherwise has notes on what does not go
// back with it. Compose and Kustomize name these by their content, so that the old template has the old ones.
func (d *dataUndo) configuration(ctx context.Context, step checkpoint.Step, began time.Time) (notes []string, err error) {
	if release := step.History.Object.GetAnnotations()["meta.helm.sh/release-name"]; release != "" {
		notes = append(notes, fmt.Sprintf("the rest of the Helm release stays: run `helm rollback %s` afterwards", release))
	}
	if source := step.History.Object.GetLabels()[delivery.SourceLabel]; source != "" {
		notes = append(notes, "the Source "+source+" applies its own revision again, unless it is on hold or deleted")
	}
	if step.To == nil {
		return notes, nil
	}
	for _, ref := range reload.References(&step.To.Template.Spec) {
		var o metav1.Object
		if ref.Kind == reload.ConfigMap {
			o, err = d.api.CoreV1().ConfigMaps(step.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		} else {
			o, err = d.api.CoreV1().Secrets(step.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		}
		switch name := ref.Kind + "/" + ref.Name; {
		case apierrors.IsNotFound(err) && ref.Optional:
		case apierrors.IsNotFound(err):
			return nil, fmt.Errorf("nothing was changed, because revision %d of %s needs %s, which is gone: create it again first",
				step.To.Number, step.Name, name)
		case apierrors.IsForbidden(err):
			notes = append(notes, name+" could not be checked, and stays as it is")
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", name, err)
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
