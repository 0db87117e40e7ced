package updatehold

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/health"
)

type fields = map[string]any

// record writes the hold into the workload's conditions, unless they have it.
func (h *Holder) record(ctx context.Context, w health.Workload, s *state) error {
	stored := health.HoldOf(w.Object)
	if stored == s.hold || s.written == w.GetResourceVersion() { // then the cache is behind, and its news follow
		return nil
	}
	patch, err := json.Marshal(fields{
		"metadata": fields{"resourceVersion": w.GetResourceVersion()},
		"status":   fields{"conditions": conditions(w, stored, s.hold, metav1.Now())},
	})
	if err != nil {
		return err
	}
	err = h.Admin.AppsV1().RESTClient().Patch(types.StrategicMergePatchType).Namespace(w.GetNamespace()).
		Resource(strings.ToLower(w.Kind) + "s").Name(w.GetName()).SubResource("status").Body(patch).Do(ctx).Error()
	if err != nil {
		return fmt.Errorf("write the condition %s: %w", health.UpdateHeld, err)
	}
	s.written = w.GetResourceVersion()
	return nil
}

// conditions returns the strategic merge patch from one hold to another.
func conditions(w health.Workload, was, next health.Hold, now metav1.Time) (all []fields) {
	remove := func(name string) { all = append(all, fields{"type": name, "$patch": "delete"}) }
	set := func(name, reason, message string) {
		c := fields{"type": name, "status": corev1.ConditionTrue, "reason": reason, "message": message}
		if all = append(all, c); was.Reason == "" {
			c["lastTransitionTime"] = now
		}
	}
	// Without this condition Kubernetes begins the progress deadline. That has to be when a hold ends, and for a new
	// template: the controller's own write for that conflicts with this one, and is not repeated.
	if w.Kind == "Deployment" && (next.Reason == "" || was.Reason == "" || !w.Observed) {
		remove(string(appsv1.DeploymentProgressing))
	}
	if next.Reason == "" {
		remove(health.UpdateHeld)
		remove(health.PreviousRevision)
		return all
	}
	set(health.UpdateHeld, string(next.Reason), next.Why)
	set(health.PreviousRevision, next.Previous, "This revision runs while the update is held.")
	return all
}
