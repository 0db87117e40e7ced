package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// sources reads all Sources from the API. That costs nothing while there are none.
func (e *env) sources(ctx context.Context) ([]delivery.Source, error) {
	if e.cfg.Kinds.Unused(delivery.Resource().GroupResource()) {
		return nil, nil
	}
	objects, err := dynamic.NewForConfig(e.cfg.ClientConfig("system:rookery-controller", "system:masters"))
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	list, err := objects.Resource(delivery.Resource()).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list Sources: %w", err)
	}
	all := make([]delivery.Source, len(list.Items))
	for i, item := range list.Items {
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &all[i]); err != nil {
			return nil, fmt.Errorf("read Source %s: %w", item.GetName(), err)
		}
	}
	return all, nil
}

// sourceApplies tells whether a Source is changing objects in a namespace.
func (e *env) sourceApplies(ctx context.Context, namespace string) (bool, error) {
	return e.sourceIn(ctx, namespace, delivery.Applying, delivery.Restoring, delivery.Reverting)
}

// sourceIn tells whether a Source with objects in a namespace is in one of some phases.
func (e *env) sourceIn(ctx context.Context, namespace string, phases ...delivery.Phase) (bool, error) {
	all, err := e.sources(ctx)
	return slices.ContainsFunc(all, func(s delivery.Source) bool {
		return s.Status.Update != nil && slices.Contains(phases, s.Status.Update.Phase) &&
			slices.ContainsFunc(s.Status.Inventory, func(i delivery.Item) bool { return i.Namespace == namespace })
	}), err
}

// adoptOrphans takes over the Checkpoints that their Source will not close or release. It finishes an undo that has
// begun. all were read before the Sources, and are written by compare-and-set, so none is taken from a living update.
func (u *undoer) adoptOrphans(ctx context.Context, all []*checkpoint.Checkpoint) error {
	bySource := func(cp *checkpoint.Checkpoint) bool { return strings.HasPrefix(cp.Spec.By, checkpoint.BySource) }
	if !slices.ContainsFunc(all, bySource) || time.Since(u.sourcesRead) < tick {
		return nil
	}
	u.sourcesRead = time.Now()
	sources, err := u.sources(ctx)
	if err != nil {
		return err
	}
	for _, cp := range all {
		if !bySource(cp) || !orphaned(cp, sources) {
			continue
		}
		next := *cp
		if next.Spec.By, next.Spec.Armed = "", false; cp.Holding() {
			next.Spec.Undo = &checkpoint.Undo{ID: cp.Status.Restore.ID}
		}
		if _, err := u.checkpoints.Update(ctx, &next); err == nil {
			u.env.logger.Info("Checkpoint has lost its Source", "checkpoint", cp.Ref().String(), "by", cp.Spec.By)
		} else if !stale(err) {
			return fmt.Errorf("take over Checkpoint %s: %w", cp.Ref(), err)
		}
	}
	return nil
}

// orphaned tells whether a Checkpoint's Source is deleted, or knows nothing of one that waits for it, as after it was
// created anew. A request for a restore gets its answer first, and a restore of data alone needs no Source.
func orphaned(cp *checkpoint.Checkpoint, sources []delivery.Source) bool {
	by := strings.TrimPrefix(cp.Spec.By, checkpoint.BySource)
	i := slices.IndexFunc(sources, func(s delivery.Source) bool {
		return by == s.Namespace+"/"+s.Name || by == s.Name && s.Namespace == delivery.SiteNamespace
	})
	if busy := cp.Asks() || cp.Holding() && cp.Spec.Restore != nil && cp.Spec.Restore.DataOnly; busy || i < 0 {
		return !busy
	}
	status, known := sources[i].Status, []delivery.Checkpoint{}
	if update := status.Update; update != nil {
		if update.Phase == delivery.Preparing { // it arms them before it knows them
			return false
		}
		known = slices.Concat(update.Checkpoints, update.Restore)
	}
	if status.Rejected != nil {
		known = append(known, status.Rejected.Checkpoints...)
	}
	released := cp.Spec.Restore != nil && cp.Spec.Restore.Release
	return (cp.Spec.Armed || cp.Holding() && !released) && !slices.Contains(known, delivery.Checkpoint(cp.Ref()))
}
