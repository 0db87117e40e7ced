package apply

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// stage is when an object is applied. Pruning goes the other way.
type stage int

const (
	namespaces stage = iota
	definitions
	roles // before their bindings, which the API checks against them
	configuration
	releasesAndProjects
	workloadStage
	webhooks // after the workloads that serve them, whose creation they could refuse
	customResources
)

func stageOf(item delivery.Item) stage {
	switch kind := groupKind(item).String(); kind {
	case kindNamespace:
		return namespaces
	case kindDefinition:
		return definitions
	case kindAccount, "Role." + rbacGroup, "ClusterRole." + rbacGroup, "StorageClass.storage.k8s.io",
		"PriorityClass.scheduling.k8s.io", "RuntimeClass.node.k8s.io", "IngressClass.networking.k8s.io", "LimitRange":
		return roles
	case kindConfigMap, kindSecret, kindClaim, kindVolume, "ResourceQuota", "NetworkPolicy.networking.k8s.io":
		return configuration
	case kindRelease, kindProject:
		return releasesAndProjects
	}
	switch group := item.Group; {
	case group == rbacGroup:
		return configuration
	case group == admissionGroup || group == "apiregistration.k8s.io":
		return webhooks
	case !strings.Contains(group, ".") || strings.HasSuffix(group, ".k8s.io"):
		return workloadStage
	}
	return customResources
}

// writeStages writes those of the objects that are of these stages.
func (p *pass) writeStages(ctx context.Context, objects []*object, first, last stage) error {
	var steps []func() error
	for s := first; s <= last; s++ {
		steps = append(steps, func() error {
			due := filter(objects, func(o *object) bool { return stageOf(itemOf(o)) == s })
			return eachObject(due, func(_ int, o *object) error { return p.about(itemOf(o), p.write(ctx, o)) })
		})
	}
	return p.inTurn(steps)
}

// backwards groups items by stage, the last one first.
func backwards(items []delivery.Item) (groups [][]delivery.Item) {
	for s := namespaces; s <= customResources; s++ {
		groups = append(groups, filter(items, func(item delivery.Item) bool { return stageOf(item) == s }))
	}
	slices.Reverse(groups)
	return groups
}

// lacksNamespace is false also for one that the account may not read: it was made for that account.
func (p *pass) lacksNamespace(ctx context.Context, name string) (bool, error) {
	_, err := p.api.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return apierrors.IsNotFound(err), nil
	}
	return false, err
}

// createNamespaces creates those that are missing. They belong to no Source.
func (p *pass) createNamespaces(ctx context.Context, names []string, dryRun ...string) error {
	return each(names, func(_ int, name string) error {
		lacks, err := p.lacksNamespace(ctx, name)
		if lacks {
			namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
			_, err = p.api.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{DryRun: dryRun})
		}
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		return p.about(newItem(kindNamespace, "", name), err)
	})
}
