package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const staysEnded = "it had ended, and does not run again"

// endedPods are the steps that come before a Deployment is created, so that a one-shot service does not run again: its
// pods with a container that had ended for good, and then their ReplicaSet. The controllers adopt both.
func (p *planner) endedPods(ctx context.Context, deployment *unstructured.Unstructured) (all []Step, _ error) {
	for _, set := range p.from.controlledBy(deployment) {
		before := len(all)
		for _, old := range p.from.controlledBy(set) {
			var pod v1.Pod
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(old.Object, &pod); err != nil {
				return nil, fmt.Errorf("read pod %s: %w", old.GetName(), err)
			}
			exited := podoptions.StayEnded(&pod, p.from.Made)
			if len(exited) == 0 || whyNot(old) != "" {
				continue
			}
			s, err := p.step(ctx, old)
			if err != nil {
				return nil, err
			}
			podoptions.Resume(&pod, exited)
			annotate(s.object, podoptions.ResumesAnnotation, pod.Annotations[podoptions.ResumesAnnotation])
			s.Note = staysEnded
			all = append(all, s)
		}
		if len(all) > before {
			s, err := p.step(ctx, set)
			if all = append(all, s); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

func (c *Contents) controlledBy(owner metav1.Object) []*unstructured.Unstructured {
	return slices.DeleteFunc(slices.Clone(c.objects), func(obj *unstructured.Unstructured) bool {
		return !metav1.IsControlledBy(obj, owner) || obj.GetDeletionTimestamp() != nil
	})
}

// recordsARun tells whether an object is a completed Job that its Source or `compose up` would run if it were missing.
func recordsARun(obj *unstructured.Unstructured) bool {
	labels := obj.GetLabels()
	return kindOf(obj) == kindJob && field(obj, "status", "completionTime") != nil &&
		(labels["delivery.rookery.io/source"] != "" || labels["compose.rookery.io/project"] != "")
}

// createCompleted keeps a Job suspended until it has its old status, so that it gets no pod. It may be repeated.
func (s Step) createCompleted(ctx context.Context) error {
	status, err := json.Marshal(map[string]any{"status": field(s.old, "status")})
	if err == nil {
		err = unstructured.SetNestedField(s.object.Object, true, "spec", "suspend")
	}
	if err == nil && s.Action == Create {
		_, err = s.resource.Create(ctx, s.object, metav1.CreateOptions{})
	}
	if err == nil {
		_, err = s.resource.Patch(ctx, s.Name, types.MergePatchType, status, metav1.PatchOptions{}, "status")
	}
	if err == nil {
		_, err = s.resource.Patch(ctx, s.Name, types.MergePatchType, []byte(`{"spec":{"suspend":false}}`), metav1.PatchOptions{})
	}
	if err != nil {
		return err
	}
	return s.giveManagers(ctx)
}
