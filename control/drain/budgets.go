package drain

import (
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

// BlockingBudgets describes the budgets that never let all pods of a replicated volume be down at once. Such pods
// cannot leave one by one: the successor of the first waits for the last to end.
func (s Scope) BlockingBudgets(state State, budgets []policyv1.PodDisruptionBudget) (all []string, _ error) {
	for _, budget := range budgets {
		selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
		if err != nil {
			return nil, fmt.Errorf("read PodDisruptionBudget %s/%s: %w", budget.Namespace, budget.Name, err)
		}
		allowed := int(max(budget.Status.ExpectedPods-budget.Status.DesiredHealthy, 0))
		for i := range state.Volumes {
			pv := &state.Volumes[i]
			if !s.Has(pv) || volume.Kind(pv) != volume.KindReplicated {
				continue
			}
			covered := slices.DeleteFunc(usersAtHome(pv, state.Pods), func(pod *v1.Pod) bool {
				return pod.Namespace != budget.Namespace || !selector.Matches(labels.Set(pod.Labels))
			})
			if len(covered) > max(allowed, 1) {
				all = append(all, fmt.Sprintf("%d pods share claim %s and can only leave together, "+
					"but PodDisruptionBudget %s lets only %d be down: relax it, or drain with --disable-eviction",
					len(covered), alias.ClaimOf(pv, ""), budget.Name, allowed))
			}
		}
	}
	return all, nil
}

// holdingBudget says which budget allows no disruption of a pod now; "": none.
func holdingBudget(pod *v1.Pod, budgets []policyv1.PodDisruptionBudget) string {
	for _, budget := range budgets {
		selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector) // BlockingBudgets reports the error
		if err == nil && budget.Namespace == pod.Namespace && budget.Status.DisruptionsAllowed < 1 &&
			selector.Matches(labels.Set(pod.Labels)) {
			return fmt.Sprintf("PodDisruptionBudget %s needs %d healthy pods and has %d: the drain waits for more",
				budget.Name, budget.Status.DesiredHealthy, budget.Status.CurrentHealthy)
		}
	}
	return ""
}
