package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	composetypes "github.com/compose-spec/compose-go/v2/types"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// checkDependencies fails if a container depends on one that has failed. The cluster has those wait that have not
// started. As in Docker Compose, the verb also waits for the dependencies of those that run.
func (t *starter) checkDependencies(ctx context.Context, s *snapshot, w *workload) error {
	if err := s.checkNetwork(w); err != nil {
		return err
	}
	free := true // of those that are started with it
	for _, m := range filter(w.Services, func(m container.Member) bool { return t.starts(container.Container{Service: m.Service}) }) {
		for service, d := range m.DependsOn {
			other := s.running(service)
			if other == nil || w.View.Wanted == 0 || !slices.Contains(t.keys, other.key()) && (t.alone || !w.waits()) {
				continue
			}
			met, err := other.meets(service, d.Condition)
			if err != nil && !d.Optional {
				return fmt.Errorf("dependency failed to start: %w", err)
			}
			if !met && err == nil && d.Condition != composetypes.ServiceConditionStarted && !other.Stopped {
				t.pending = append(t.pending, other.FirstName())
			}
			free = free && (met || err != nil || other == w)
		}
	}
	for _, pod := range w.Current {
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

// waits tells whether a container of the workload has yet to start.
func (w *workload) waits() bool {
	return slices.ContainsFunc(w.CurrentContainers(), func(c container.Container) bool { return isAwaited(c) || c.Pending })
}

// isAwaited reports whether a container has not started, or is not known to run since its peer became unreachable.
func isAwaited(c container.Container) bool { return c.State == container.Created || c.Unreachable }

// meets tells whether one of the workload's services has reached a condition of depends_on, or fails if it never will.
func (w *workload) meets(service, condition string) (bool, error) {
	if w.Kind == kindJob && condition == composetypes.ServiceConditionCompletedSuccessfully {
		if w.View.Failure != "" {
			return false, notCompleted(w, service)
		}
		return w.Finished, nil
	}
	met, awaited := len(w.Current) >= int(w.View.Wanted), translate.Condition(condition)
	for _, c := range w.currentOf(service) {
		switch outcome := c.Progress().Meets(awaited); {
		case !outcome.Failed():
			met = met && outcome == container.Met
		case awaited == podoptions.WhenCompleted:
			return false, notCompleted(w, service)
		default:
			return false, failure(c)
		}
	}
	return met, nil
}

func notCompleted(w *workload, service string) error {
	why := cmp.Or(w.View.Failure, "it has not run to its end")
	for _, c := range w.CurrentContainers() {
		if c.Service == service && c.ExitCode != 0 {
			why = fmt.Sprintf("exit %d", c.ExitCode)
		}
	}
	return fmt.Errorf("service %q didn't complete successfully: %s; see `rookery compose logs %[1]s`", service, why)
}
