package main

import (
	"context"
	"fmt"
	"path"
	"slices"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/volume"
)

// warnOfBudgets says, before pods are evicted, which PodDisruptionBudgets will hold the drain up for good. The nodes
// are those that args name, or else those that match selector. A user who may not read all that gets no warning.
func (d volumeDrain) warnOfBudgets(ctx context.Context, args []string, selector string) {
	warnings, err := d.budgetWarnings(ctx, args, selector)
	if err != nil && !apierrors.IsForbidden(err) {
		warnings = []string{fmt.Sprintf("PodDisruptionBudgets were not checked against shared volumes: %v", err)}
	}
	for _, warning := range warnings {
		fmt.Fprintln(d.errOut, "Warning:", warning)
	}
}

func (d volumeDrain) budgetWarnings(ctx context.Context, args []string, selector string) ([]string, error) {
	if len(args) == 0 && selector == "" {
		return nil, nil // kubectl says what is missing
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	budgets, err := d.client.PolicyV1().PodDisruptionBudgets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil || len(budgets.Items) == 0 {
		return nil, err
	}
	nodes, err := d.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, err
	}
	d.scope.nodes = nil
	for _, node := range nodes.Items {
		if len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool { return path.Base(arg) == node.Name }) {
			d.scope.nodes = append(d.scope.nodes, node.Name)
		}
	}
	state, err := d.look(ctx)
	if err != nil {
		return nil, err
	}
	return d.scope.blockingBudgets(state, budgets.Items)
}

// blockingBudgets describes the budgets that never let all pods of a replicated volume be down at once. Such pods
// cannot leave one by one: the successor of the first waits for the last to end.
func (s drainScope) blockingBudgets(state clusterState, budgets []policyv1.PodDisruptionBudget) (all []string, _ error) {
	for _, budget := range budgets {
		selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
		if err != nil {
			return nil, fmt.Errorf("read PodDisruptionBudget %s/%s: %w", budget.Namespace, budget.Name, err)
		}
		allowed := int(max(budget.Status.ExpectedPods-budget.Status.DesiredHealthy, 0))
		for i := range state.volumes {
			pv := &state.volumes[i]
			if !s.has(pv) || volume.Kind(pv) != volume.KindReplicated {
				continue
			}
			covered := slices.DeleteFunc(usersAtHome(pv, state.pods), func(pod *v1.Pod) bool {
				return pod.Namespace != budget.Namespace || !selector.Matches(labels.Set(pod.Labels))
			})
			if len(covered) > max(allowed, 1) {
				all = append(all, fmt.Sprintf("%d pods share claim %s/%s and can only leave together, but "+
					"PodDisruptionBudget %s lets only %d be down: loosen it, or drain with --disable-eviction",
					len(covered), budget.Namespace, pv.Spec.ClaimRef.Name, budget.Name, allowed))
			}
		}
	}
	return all, nil
}
