package restore

import (
	"context"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

const (
	kindSource = "Source.delivery.rookery.io"
	// restoredHold keeps a Source from applying its newest revision, which may be why the namespace is restored.
	restoredHold = "restored from a backup"
)

// hold puts a Source on hold, unless it is.
func hold(source *unstructured.Unstructured) {
	if spec, ok := field(source, "spec").(map[string]any); ok && (spec["hold"] == nil || spec["hold"] == "") {
		spec["hold"] = restoredHold
	}
}

// remind gives a restored Source what no controller could find out again: which revision the objects are of, which one
// has failed, and what to prune. Checkpoints are not in backups, and neither is an update that was under way.
func (a *applier) remind(ctx context.Context, s Step) error {
	old, status := s.old.DeepCopy(), map[string]any{}
	for _, key := range []string{"current", "previous", "rejected", "inventory", "retained", "answer"} {
		remove(old, []string{"status", key}, "checkpoints")
		if value := field(old, "status", key); value != nil {
			status[key] = value
		}
	}
	patch, err := json.Marshal(map[string]any{"status": status})
	if err == nil {
		_, err = s.resource.Patch(ctx, s.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	}
	if err != nil {
		return fmt.Errorf("write its status: %w", err)
	}
	a.notes = append(a.notes, fmt.Sprintf("Source %s is on hold. `rookery sync diff -n %s %[1]s` shows what it would "+
		"change, and `rookery sync resume -n %[2]s %[1]s` resumes it.", s.Name, a.plan.namespace))
	return nil
}
