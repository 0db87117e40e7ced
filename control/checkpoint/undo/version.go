package undo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

const (
	manager     = "rookery-undo"
	changeCause = "kubernetes.io/change-cause"
	// composeServices says which container of the template is which service of a Compose project.
	composeServices = "compose.rookery.io/services"
)

// Version gives a workload the template of the revision with a number, and leaves its data. 0 is the stable version of
// a canary or blue/green update, and otherwise the revision before.
func (c Client) Version(ctx context.Context, w checkpoint.Workload, number int64, dryRun bool) (Plan, error) {
	h, err := c.Checkpoints.History(ctx, w)
	if err != nil {
		return Plan{}, err
	}
	if h.Object == nil {
		return Plan{}, apierrors.NewNotFound(appsv1.Resource(strings.ToLower(w.Kind)+"s"), w.Name)
	}
	to, err := target(h, number)
	if err != nil {
		return Plan{}, refuse("%s/%s %v", strings.ToLower(w.Kind), w.Name, err)
	}
	step := checkpoint.Step{Workload: w, History: h, To: to}
	plan, err := c.plan(ctx, []checkpoint.Step{step}, time.Time{})
	if err != nil {
		return Plan{}, err
	}
	// First as a dry run, so that no connections are taken back for an undo that is then refused.
	if err := c.revert(ctx, step, []string{metav1.DryRunAll}); err != nil || dryRun {
		return plan, err
	}
	if to == stable(h) {
		if _, err := (steer.Client{API: c.API, Manager: manager}).TakeBack(ctx, w.Namespace, w.Name); err != nil {
			return plan, err
		}
	}
	return plan, c.revert(ctx, step, nil)
}

// target is the version to go to. Its error continues a sentence that names the workload.
func target(h checkpoint.History, number int64) (*checkpoint.Version, error) {
	if d, is := h.Object.(*appsv1.Deployment); is && d.Spec.Paused {
		return nil, errors.New("is paused: resume it first")
	}
	if to := stable(h); to != nil && (number == 0 || number == to.Number) {
		return to, nil
	}
	current := func(v checkpoint.Version) bool {
		return equality.Semantic.DeepEqual(&v.Template, h.Template) || v.Revision == h.Current()
	}
	i := slices.IndexFunc(h.Versions, func(v checkpoint.Version) bool {
		return v.Number == number && number != 0 || number == 0 && !current(v)
	})
	switch {
	case i < 0 && number == 0:
		return nil, errors.New("has no earlier version")
	case i < 0:
		return nil, fmt.Errorf("has no revision %d: look at its versions again", number)
	case current(h.Versions[i]):
		return nil, fmt.Errorf("has revision %d already", number)
	}
	return &h.Versions[i], nil
}

// stable is the version that the update of a Deployment is to replace; nil: no version is tried or was taken back.
func stable(h checkpoint.History) *checkpoint.Version {
	d, is := h.Object.(*appsv1.Deployment)
	if !is {
		return nil
	}
	var sets []*appsv1.ReplicaSet
	for _, v := range h.Versions {
		sets = append(sets, v.Set)
	}
	way, _ := rollout.ParseWay(d.Annotations) // else there is no attempt
	if _, set := rollout.Attempt(d, sets, way); set != nil {
		return &h.Versions[slices.Index(sets, set)]
	}
	return nil
}

func (c Client) revert(ctx context.Context, step checkpoint.Step, dryRun []string) error {
	patch, err := revertPatch(step)
	if err != nil {
		return fmt.Errorf("encode the template: %w", err)
	}
	apps, o := c.API.AppsV1(), metav1.PatchOptions{DryRun: dryRun, FieldManager: manager}
	switch step.Kind {
	case "Deployment":
		_, err = apps.Deployments(step.Namespace).Patch(ctx, step.Name, types.JSONPatchType, patch, o)
	case "StatefulSet":
		_, err = apps.StatefulSets(step.Namespace).Patch(ctx, step.Name, types.JSONPatchType, patch, o)
	default:
		_, err = apps.DaemonSets(step.Namespace).Patch(ctx, step.Name, types.JSONPatchType, patch, o)
	}
	return err
}

// revertPatch has the template, and for a Deployment the annotations that describe that version: Kubernetes would write
// the present ones over them. Unlike kubectl it leaves the others, which are settings of the workload.
func revertPatch(step checkpoint.Step) ([]byte, error) {
	type operation struct {
		Op    string `json:"op"`
		Path  string `json:"path"`
		Value any    `json:"value,omitempty"`
	}
	operations := []operation{{"replace", "/spec/template", step.To.Template}}
	if now := step.History.Object.GetAnnotations(); step.To.Set != nil && len(now) > 0 {
		for _, key := range []string{changeCause, composeServices} {
			path := "/metadata/annotations/" + strings.ReplaceAll(key, "/", "~1")
			if was := step.To.Set.Annotations[key]; was != "" {
				operations = append(operations, operation{"add", path, was})
			} else if now[key] != "" {
				operations = append(operations, operation{Op: "remove", Path: path})
			}
		}
	}
	return json.Marshal(operations)
}
