package apply

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/csaupgrade"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// The field managers. That of releases is Helm's own, so that Helm can go on without conflicts when the Source is gone.
const (
	plainManager = "rookery-delivery"
	helmManager  = "helm"
)

func releaseOf(o *object) string {
	return text(o, "metadata", "annotations", delivery.ReleaseAnnotation)
}

func ownerOf(o *object) string { return text(o, "metadata", "labels", workloads.SourceLabel) }

func managerOf(o *object) string {
	if releaseOf(o) != "" {
		return helmManager
	}
	return plainManager
}

func (p *pass) checkOwner(ctx context.Context, item delivery.Item, live *object) error {
	holder, _ := holderOf(live)
	return p.checkLabel(ctx, ownerOf(live), item, holder)
}

// checkLabel fails if an item's owner is another Source that still exists and has not given it up. holder is the release
// or project that the item may be in.
func (p *pass) checkLabel(ctx context.Context, owner string, item, holder delivery.Item) error {
	if owner == "" || owner == p.source.Owner() {
		return nil
	}
	others, err := p.otherSources(ctx)
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("it belongs to the Source %s, which this account may not read: ask an administrator", owner)
	} else if err != nil {
		return err
	}
	for _, other := range others {
		all := other.Status.Inventory // without one, it is not known yet what the Source has
		has := len(all) == 0 || slices.Contains(all, item) || slices.Contains(all, holder)
		if other.Owner() == owner && has && !slices.Contains(other.Status.Retained, item) {
			return ownedError(other.Namespace + "/" + other.Name)
		}
	}
	return nil
}

// ownedError names the other Source that has an item.
type ownedError string

func (e ownedError) Error() string { return "it belongs to the Source " + string(e) }

// adviseMove says how to get objects from another Source: once, and before the list of them, which may be cut off.
func adviseMove(err error) error {
	owner, is := errors.AsType[ownedError](err)
	if !is {
		return err
	}
	return fmt.Errorf("it has objects of another Source. To move them here without deleting them, first run "+
		"`rookery sync set %[1]s --prune never`, then remove them from that Source's files; "+
		"if none would be left, run `rookery sync remove %[1]s` instead. %[2]w", string(owner), err)
}

func (p *pass) otherSources(ctx context.Context) ([]delivery.Source, error) {
	return p.sources.get("", func() (others []delivery.Source, err error) {
		client := p.dynamic
		if p.cfg.Own != nil {
			if client, err = dynamic.NewForConfig(p.cfg.Own); err != nil {
				return nil, err
			}
		}
		list, err := client.Resource(delivery.Resource()).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, fmt.Errorf("list Sources: %w", err)
		}
		for _, o := range list.Items {
			source, err := typed[delivery.Source](o.Object)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", itemOf(&o), err)
			}
			if source.Owner() != p.source.Owner() {
				others = append(others, *source)
			}
		}
		return others, nil
	})
}

// may tells whether the account has a right.
func (p *pass) may(ctx context.Context, right authorizationv1.ResourceAttributes) (bool, error) {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &right
	review, err := p.api.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
	if err != nil {
		return false, fmt.Errorf("ask for the account's rights: %w", err)
	}
	return review.Status.Allowed, nil
}

// adopt takes over the fields of those who have applied an object before, so that what the files do not have is removed.
// It does so once, and not for what holds data, whose fields are mostly immutable.
func adopt(ctx context.Context, resource dynamic.ResourceInterface, want, live *object) error {
	if ownerOf(live) == ownerOf(want) && releaseOf(live) == releaseOf(want) || HoldsData(itemOf(want)) {
		return nil
	}
	appliers := sets.New("kubectl", "kubectl-client-side-apply", "kustomize-controller", "helm-controller",
		helmManager, plainManager)
	entries, found := live.GetManagedFields(), false
	for i, e := range entries {
		ours := e.Manager == managerOf(want) && e.Operation == metav1.ManagedFieldsOperationApply
		if appliers.Has(e.Manager) && e.Subresource == "" && !ours {
			entries[i].Operation, found = metav1.ManagedFieldsOperationUpdate, true // csaupgrade merges only these
		}
	}
	if !found {
		return nil
	}
	merged := live.DeepCopy()
	merged.SetManagedFields(entries)
	if err := csaupgrade.UpgradeManagedFields(merged, appliers, managerOf(want)); err != nil {
		return fmt.Errorf("take over its fields: %w", err)
	}
	return patchMetadata(ctx, resource, live, map[string]any{
		"managedFields": merged.GetManagedFields(), "resourceVersion": live.GetResourceVersion(),
	})
}

func patchMetadata(ctx context.Context, resource dynamic.ResourceInterface, o metav1.Object, fields map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": fields})
	if err == nil {
		_, err = resource.Patch(ctx, o.GetName(), types.MergePatchType, patch, metav1.PatchOptions{})
	}
	return err
}
