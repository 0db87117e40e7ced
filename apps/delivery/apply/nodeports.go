package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

func nodePortsOf(service *object) (numbers []string) {
	ports, _ := field(service, "spec", "ports").([]any)
	for _, port := range ports {
		if fields, _ := port.(map[string]any); fields["nodePort"] != nil {
			numbers = append(numbers, fmt.Sprint(fields["nodePort"]))
		}
	}
	return numbers
}

// predecessors are the Services that have left the Source and have a node port of a Service that the API has refused.
// They have to be pruned first, or a Service could never be renamed.
func (p *pass) predecessors(ctx context.Context, want *object, refusal error) (all []*object, _ error) {
	prunes := p.declared != nil && p.source.Spec.Prune != delivery.PruneNever
	if !prunes || kindOf(want) != kindService || !apierrors.IsInvalid(refusal) {
		return nil, nil
	}
	wanted := nodePortsOf(want)
	resource, err := p.resourceOf(want)
	if err != nil {
		return nil, err
	}
	own, err := resource.List(ctx, metav1.ListOptions{LabelSelector: workloads.SourceLabel + "=" + p.source.Owner()})
	if err != nil {
		return nil, fmt.Errorf("look for the Service that has its node port: %w", err)
	}
	for _, live := range own.Items {
		shares := slices.ContainsFunc(nodePortsOf(&live), func(port string) bool { return slices.Contains(wanted, port) })
		if shares && p.declared[itemOf(&live)] == nil && !asksToStay(live.GetAnnotations()) {
			all = append(all, &live)
		}
	}
	return all, nil
}

// succeed deletes the predecessors of an object, and tells whether there were any.
func (p *pass) succeed(ctx context.Context, want *object, refusal error) (bool, error) {
	all, err := p.predecessors(ctx, want, refusal)
	for _, live := range all {
		err = errors.Join(err, p.delete(ctx, live))
	}
	return len(all) > 0, err
}
