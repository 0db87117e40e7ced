package storage

import (
	"context"
	"fmt"
	"path"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// hold keeps the Sources of a restore's namespace on hold, so that no update begins in the middle. That is done with the
// user's rights, and a hold that a person has set stays as it is.
type hold struct {
	sources   dynamic.NamespaceableResourceInterface // nil: none is held
	run       *runner.Run
	namespace string
}

func holdOf(run *runner.Run, config *rest.Config, plan rewind.Plan) (hold, error) {
	if !slices.ContainsFunc(plan.Items, func(item rewind.Item) bool { return item.Claim == item.From.Claim }) {
		return hold{}, nil // no Source knows a claim under a new name
	}
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return hold{}, err
	}
	return hold{client.Resource(delivery.Resource()), run, path.Dir(plan.Items[0].Claim)}, nil
}

func (h hold) begin(ctx context.Context, _ *executor.Run) error {
	if err := h.set(ctx, true); err != nil {
		h.run.Note(fmt.Sprintf("Sources were not put on hold: %v", err))
	}
	return nil
}

func (h hold) end(ctx context.Context) error {
	if err := h.set(ctx, false); err != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("a Source is still on hold, which `rookery sync resume` ends: %w", err)
	}
	return nil
}

func (h hold) set(ctx context.Context, held bool) error {
	if h.sources == nil {
		return nil
	}
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		list, err := h.sources.List(ctx, metav1.ListOptions{})
		if apierrors.IsForbidden(err) {
			list, err = h.sources.Namespace(h.namespace).List(ctx, metav1.ListOptions{})
		}
		for i := 0; err == nil && i < len(list.Items); i++ {
			if err = h.setOne(ctx, &list.Items[i], held); apierrors.IsNotFound(err) {
				err = nil
			}
		}
		if apierrors.IsNotFound(err) { // the kind is not served yet
			return nil
		}
		return err
	})
}

func (h hold) setOne(ctx context.Context, object *unstructured.Unstructured, held bool) error {
	var source delivery.Source
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &source); err != nil {
		return fmt.Errorf("read Source %s: %w", object.GetName(), err)
	}
	held = held && slices.ContainsFunc(source.Status.Inventory, func(item delivery.Item) bool {
		return item.Namespace == h.namespace
	})
	next, changed := holdersOf(source.Spec.Hold, source.Annotations[heldByAnnotation]).with(h.run.Operation.ID, held)
	if !changed {
		return nil
	}
	patch, err := next.patch(source.ResourceVersion)
	if err == nil {
		_, err = h.sources.Namespace(source.Namespace).Patch(ctx, source.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err == nil && held {
		fmt.Fprintf(h.run, "Source %s is on hold until the restore ends.\n", source.Name)
	}
	return err
}
