package main

import (
	"context"
	"fmt"
	"path"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	if d.scope.Nodes, err = d.named(ctx, args, selector); err != nil {
		return nil, err
	}
	state, err := d.look(ctx)
	if err != nil {
		return nil, err
	}
	return d.scope.BlockingBudgets(state, budgets.Items)
}

// named returns the nodes that args name, or else those that match selector.
func (d volumeDrain) named(ctx context.Context, args []string, selector string) (names []string, _ error) {
	nodes, err := d.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	for _, node := range nodes.Items {
		if len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool { return path.Base(arg) == node.Name }) {
			names = append(names, node.Name)
		}
	}
	return names, nil
}
