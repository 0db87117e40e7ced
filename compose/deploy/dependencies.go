package deploy

import (
	"context"
	"fmt"
	"slices"

	composetypes "github.com/compose-spec/compose-go/v2/types"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// checkDependencies fails if a container waits for one that has failed. The cluster does the waiting itself.
func (t *starter) checkDependencies(ctx context.Context, s *snapshot, w *workload) error {
	free := true // of those that are started with it
	for _, c := range filter(w.currentContainers(), func(c Container) bool { return c.State == Created }) {
		m := w.Services[slices.IndexFunc(w.Services, func(m member) bool { return m.Service == c.Service })]
		for service, d := range m.DependsOn {
			other := s.running(service)
			if other == nil || t.alone && !slices.Contains(t.keys, other.key()) {
				continue
			}
			met, err := other.meets(service, d.Condition)
			if err != nil && !d.Optional && (podoptions.Gated(&c.pod.Spec) || other == w) {
				return fmt.Errorf("dependency failed to start: %w", err)
			}
			free = free && (met || err != nil || other == w)
		}
	}
	for _, pod := range w.current {
		if t.alone && free && podoptions.Gated(&pod.Spec) {
			_, err := t.api.CoreV1().Pods(t.Namespace).Patch(ctx, pod.Name, types.StrategicMergePatchType,
				[]byte(podoptions.LiftGate), metav1.PatchOptions{FieldManager: patcher})
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("start pod %s without its dependencies: %w", pod.Name, err)
			}
		}
	}
	return nil
}

// meets tells whether one of the workload's services has reached a condition of depends_on, or fails if it never will.
func (w *workload) meets(service, condition string) (bool, error) {
	if w.kind == kindJob && condition == composetypes.ServiceConditionCompletedSuccessfully {
		if w.view.Failure != "" {
			return false, notCompleted(w, service)
		}
		return w.finished, nil
	}
	met := len(w.current) >= int(w.view.Wanted)
	for _, c := range filter(w.currentContainers(), func(c Container) bool { return c.Service == service }) {
		switch condition {
		case composetypes.ServiceConditionHealthy:
			if err := c.failure(); err != nil {
				return false, err
			}
			met = met && c.State == Running && (c.Health == "" || c.Health == healthy)
		case composetypes.ServiceConditionCompletedSuccessfully:
			if c.final && c.ExitCode != 0 {
				return false, notCompleted(w, service)
			}
			met = met && c.final
		default:
			met = met && c.State != Created
		}
	}
	return met, nil
}

func notCompleted(w *workload, service string) error {
	why := w.view.Failure
	for _, c := range w.currentContainers() {
		if c.Service == service && c.ExitCode != 0 {
			why = fmt.Sprintf("exit %d", c.ExitCode)
		}
	}
	return fmt.Errorf("service %q didn't complete successfully: %s; see `rookery compose logs %[1]s`", service, why)
}
