package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// yield gives want the live values that the files must not take back: an autoscaler's replicas, and a claim's size.
func (p *pass) yield(ctx context.Context, want, live *object) error {
	if kindOf(want) == kindClaim {
		path := []string{"spec", "resources", "requests", "storage"}
		wanted, unreadable := resource.ParseQuantity(fmt.Sprint(field(want, path...))) // the API will say so
		if has, err := resource.ParseQuantity(text(live, path...)); err == nil && unreadable == nil && has.Cmp(wanted) > 0 {
			p.warn(itemOf(want), "keeps its size of %s: a claim cannot shrink", &has)
			set(want, has.String(), path...)
		}
	}
	replicas := field(live, "spec", "replicas")
	if replicas == nil || replicas == field(want, "spec", "replicas") || live.GetNamespace() == "" {
		return nil
	}
	scaled, err := p.autoscalers.get(live.GetNamespace(), func() ([]delivery.Item, error) {
		return p.autoscaled(ctx, live.GetNamespace())
	})
	if slices.Contains(scaled, itemOf(live)) {
		set(want, replicas, "spec", "replicas")
	}
	return err
}

// autoscaled are the targets of a namespace's HorizontalPodAutoscalers, as far as the account may know them.
func (p *pass) autoscaled(ctx context.Context, namespace string) (targets []delivery.Item, _ error) {
	list, err := p.api.AutoscalingV2().HorizontalPodAutoscalers(namespace).List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list autoscalers: %w", err)
	}
	for _, autoscaler := range list.Items {
		ref := autoscaler.Spec.ScaleTargetRef
		kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind()
		targets = append(targets, newItem(kind.String(), namespace, ref.Name))
	}
	return targets, nil
}

// lacksAccount tells whether a pod was refused because its ServiceAccount is not there yet. Only the message says so.
func lacksAccount(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "error looking up service account")
}
