package supervise

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// reportTime is for an API whose admission webhooks hang.
	reportTime = 30 * time.Second
	// maxMessage is what a person reads of a failure.
	maxMessage = 1000
)

// report writes into the status that the runs of a Source fail, unless that is there. The next good run takes it out.
func (s *Supervisor) report(ctx context.Context, was stored, why error) error {
	source, found, err := s.get(was.Namespace, was.Name)
	if !found || source.UID != was.UID {
		return err
	}
	status := source.Status
	if slices.ContainsFunc(status.Failures, func(f delivery.Failure) bool { return f.Step == delivery.StepRun }) {
		return nil
	}
	message := printable.Cut(why.Error(), maxMessage)
	status.Failures = append(status.Failures, delivery.Failure{Step: delivery.StepRun, Message: message, Since: metav1.Now()})
	meta.SetStatusCondition(&status.Conditions, metav1.Condition{
		Type: delivery.ConditionReady, Status: metav1.ConditionFalse, Reason: "Failing", Message: message,
		ObservedGeneration: source.Generation,
	})
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": source.ResourceVersion},
		"status":   map[string]any{"failures": status.Failures, "conditions": status.Conditions},
	})
	if err != nil {
		return err
	}
	err = s.cfg.API.Patch(types.MergePatchType).AbsPath("/apis", delivery.APIVersion).Namespace(source.Namespace).
		Resource(delivery.Resource().Resource).Name(source.Name).SubResource("status").
		Timeout(reportTime).Body(patch).Do(ctx).Error()
	if err != nil {
		return fmt.Errorf("write its status: %w", err)
	}
	return nil
}
