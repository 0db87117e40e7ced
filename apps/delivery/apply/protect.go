package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// HoldsData tells whether deleting an item deletes what no file brings back.
func HoldsData(item delivery.Item) bool {
	return slices.Contains([]string{
		kindNamespace, kindDefinition, kindClaim, kindVolume, kindSnapshot, "VolumeSnapshotContent.snapshot.storage.k8s.io",
	}, groupKind(item).String())
}

// asksToStay also follows the annotations of Helm, Flux and Argo CD.
func asksToStay(annotations map[string]string) bool {
	return annotations[delivery.PruneAnnotation] == "false" || annotations["helm.sh/resource-policy"] == "keep" ||
		annotations["kustomize.toolkit.fluxcd.io/prune"] == "disabled" ||
		strings.Contains(annotations["argocd.argoproj.io/sync-options"], "Prune=false")
}

// asksToGo counts only once an update is good: an undo would need the data.
func (x *pruning) asksToGo(annotations map[string]string) bool {
	return annotations[delivery.PruneAnnotation] == "true" && x.source.Status.Update == nil && x.source.Status.Rejected == nil
}

// holderOf is the release or project that has written an object last.
func holderOf(live *object) (delivery.Item, bool) {
	if namespace := live.GetLabels()[compose.ProjectLabel]; namespace != "" && kindOf(live) != kindNamespace {
		return newItem(kindProject, namespace, ""), true
	}
	namespace, name, has := strings.Cut(releaseOf(live), "/")
	return newItem(kindRelease, namespace, name), has
}

// keeps tells whether an object stays although it has left the Source.
func (x *pruning) keeps(ctx context.Context, live *object) (bool, error) {
	if x.source.Spec.Prune == delivery.PruneNever || asksToStay(live.GetAnnotations()) || needs(x.source, live) {
		return true, nil
	}
	withData := x.withData || x.asksToGo(live.GetAnnotations())
	if (HoldsData(itemOf(live)) || deletesClaims(live)) && !withData {
		return true, nil
	}
	if held, err := x.containsOthers(ctx, live); held || err != nil {
		return true, err
	}
	// A cluster-wide object can own data in any namespace.
	holders, err := x.holders.get(fmt.Sprint(live.GetNamespace(), withData), func() (map[string]delivery.Item, error) {
		return x.findHolders(ctx, live.GetNamespace(), withData)
	})
	_, holds := holders[string(live.GetUID())]
	for _, data := range holders {
		holds = holds || kindOf(live) == kindNamespace && data.Namespace == live.GetName() || x.mayUnlock(live, data)
	}
	return holds, err
}

// mayUnlock tells whether an object is a Secret of an uninstalled release, beside a claim that stays. It may be the only
// copy of a password or a key that the chart has generated for that data.
func (x *pruning) mayUnlock(live *object, data delivery.Item) bool {
	return !x.upgrading() && kindOf(live) == kindSecret && releaseOf(live) != "" && is(data, kindClaim)
}

// isMounted tells whether a workload or a pod still needs an object: data at any time, and configuration until the
// update has ended, since the pods of the former template may have to start again.
func (x *pruning) isMounted(ctx context.Context, live *object) (bool, error) {
	reference := strconv.Quote(live.GetName())
	switch kindOf(live) {
	case kindVolume:
		return text(live, "status", "phase") == "Bound", nil
	case kindClaim:
		reference = `"claimName":` + reference
	case kindConfigMap, kindSecret, kindAccount:
		if x.source.Status.Update == nil || x.upgrading() {
			return false, nil
		}
	default:
		return false, nil
	}
	specs, err := x.podSpecs.get(live.GetNamespace(), func() (string, error) { return x.readPodSpecs(ctx, live.GetNamespace()) })
	return strings.Contains(specs, reference), err
}

// readPodSpecs returns those of a namespace's workloads and of its pods that have not ended, as JSON.
func (p *pass) readPodSpecs(ctx context.Context, namespace string) (string, error) {
	var specs []map[string]any
	for _, kind := range []string{kindDeployment, kindStatefulSet, kindDaemonSet, kindCronJob, kindPod} {
		resource, err := p.resource(newItem(kind, namespace, ""))
		if err != nil {
			return "", err
		}
		list, err := resource.List(ctx, metav1.ListOptions{})
		if apierrors.IsForbidden(err) {
			continue
		} else if err != nil {
			return "", fmt.Errorf("look for pods that need it: %w", err)
		}
		for _, o := range list.Items {
			if phase := text(&o, "status", "phase"); o.GetDeletionTimestamp() == nil && phase != "Succeeded" && phase != "Failed" {
				specs = append(specs, podSpecOf(&o))
			}
		}
	}
	all, err := json.Marshal(specs)
	return string(all), err
}

// deletesClaims is true also before the StatefulSet's controller has given its claims their owner references.
func deletesClaims(live *object) bool {
	return kindOf(live) == kindStatefulSet && field(live, "spec", "volumeClaimTemplates") != nil &&
		text(live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted") == "Delete"
}

// needs tells whether a Source cannot go on without an object.
func needs(source *delivery.Source, live *object) bool {
	namespace, spec := source.Namespace, source.Spec
	needed := []delivery.Item{
		newItem(delivery.Kind+"."+delivery.Group, namespace, source.Name), newItem(kindNamespace, "", namespace),
		newItem(kindAccount, namespace, spec.ServiceAccountName), newItem(kindSecret, namespace, spec.SecretName),
	}
	for _, from := range spec.VariablesFrom {
		needed = append(needed, newItem(kindConfigMap, namespace, from.ConfigMap), newItem(kindSecret, namespace, from.Secret))
	}
	if live.GroupVersionKind().Group == rbacGroup {
		binding, err := typed[rbacv1.RoleBinding](live.Object)
		return err != nil || slices.ContainsFunc(binding.Subjects, func(s rbacv1.Subject) bool {
			return s.Kind == rbacv1.ServiceAccountKind && s.Name == spec.ServiceAccountName &&
				(s.Namespace == namespace || s.Namespace == "" && live.GetNamespace() == namespace)
		})
	}
	return slices.Contains(needed, itemOf(live))
}

// containsOthers tells whether a namespace or a kind has what stays with this Source, or is another's.
func (x *pruning) containsOthers(ctx context.Context, live *object) (bool, error) {
	if kindOf(live) != kindNamespace && kindOf(live) != kindDefinition {
		return false, nil
	}
	staying := filter(x.source.Status.Inventory, func(item delivery.Item) bool { return !slices.Contains(x.gone, item) })
	for _, item := range filter(staying, func(item delivery.Item) bool { return is(item, kindRelease) }) {
		members, _, err := x.members(ctx, item)
		if staying = append(staying, members...); err != nil {
			return false, x.about(item, err)
		}
	}
	others, err := x.otherSources(ctx)
	if err != nil && !absent(err) && !apierrors.IsForbidden(err) {
		return false, err
	}
	for _, other := range others {
		staying = append(slices.Concat(staying, other.Status.Inventory), newItem(delivery.Kind, other.Namespace, other.Name))
	}
	return slices.ContainsFunc(staying, func(item delivery.Item) bool {
		if kindOf(live) == kindNamespace {
			return item.Namespace == live.GetName()
		}
		return groupKind(item) == definedBy(live)
	}), nil
}

// findHolders returns, by UID, the data that has to stay and all objects whose deletion would take it along by owner
// references, as that of an operator's database does. The values are the data.
func (x *pruning) findHolders(ctx context.Context, namespace string, withData bool) (map[string]delivery.Item, error) {
	kinds := []string{kindClaim, kindSnapshot}
	if namespace == "" {
		kinds = append(kinds, kindVolume, kindNamespace, kindDefinition)
	}
	holders := map[string]delivery.Item{}
	for _, kind := range kinds {
		all, err := x.list(ctx, kind, namespace, "")
		if err != nil && (kind == kindClaim && namespace != "" || !apierrors.IsForbidden(err)) {
			return nil, fmt.Errorf("look for data that would be deleted with it: %w", err)
		}
		for _, o := range all {
			if !asksToStay(o.Annotations) && (withData || x.asksToGo(o.Annotations)) {
				continue
			}
			if err := x.addOwners(ctx, holders, newItem(kind, o.Namespace, o.Name), &o); err != nil {
				return nil, err
			}
		}
	}
	return holders, nil
}

func (x *pruning) addOwners(ctx context.Context, holders map[string]delivery.Item, data delivery.Item,
	o metav1.Object) error {
	if _, seen := holders[string(o.GetUID())]; seen {
		return nil
	}
	holders[string(o.GetUID())] = data
	for _, ref := range o.GetOwnerReferences() {
		owner := &object{}
		owner.SetGroupVersionKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
		owner.SetName(ref.Name)
		if err := x.place(owner, nil, o.GetNamespace()); err != nil {
			return err
		}
		live, err := x.get(ctx, itemOf(owner))
		if live != nil {
			err = x.addOwners(ctx, holders, data, live)
		}
		if err != nil && !apierrors.IsForbidden(err) {
			return fmt.Errorf("look for the owners of %s: %w", data, err)
		}
	}
	return nil
}
