package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/internal/objects/alias"
	"github.com/rundigitalplatform/rookery/internal/objects/replica"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// checkEmpty returns a [refusal] if an empty volume would take the place of a claim's data: the claim names retained
// data, or a Source has recreated it after a deletion. Only a user can tell whether that data is still wanted.
func (p *provisioner) checkEmpty(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	if claim.Annotations[volume.KeptAnnotation] != "" && claim.Annotations[volume.ImportAnnotation] == "" {
		return refuse("the annotation %s does not restore data: run `rookery volumes restore ID --as %s/%s` after deleting "+
			"this claim, or remove the annotation to start empty", volume.KeptAnnotation, claim.Namespace, claim.Name)
	}
	if p.cfg.Kept == nil || isDisposable(claim) {
		return nil
	}
	since, applied, err := p.appliedBySource(ctx, claim)
	if !applied || err != nil {
		return err
	}
	cure, err := p.formerData(ctx, claim, since)
	if cure == "" || err != nil {
		return err
	}
	return refuse("a Source has recreated the deleted claim, whose data still exists: %s. "+
		"To start empty instead, run `rookery -n %s annotate pvc %s %s=true`",
		cure, claim.Namespace, claim.Name, delivery.ReplaceableAnnotation)
}

// isDisposable reports whether a claim may start empty: its owner says so, or Compose deletes it routinely.
func isDisposable(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[delivery.ReplaceableAnnotation] == "true" || claim.Labels[alias.KindLabel] == alias.Copy ||
		metav1.HasAnnotation(claim.ObjectMeta, replica.NumberAnnotation)
}

// appliedBySource reports whether a claim comes from a Source: directly, in a Compose project, or through a StatefulSet.
// since is when that StatefulSet was created, or zero.
func (p *provisioner) appliedBySource(ctx context.Context, claim *corev1.PersistentVolumeClaim) (since time.Time, _ bool, _ error) {
	if claim.Labels[delivery.SourceLabel] != "" {
		return since, true, nil
	}
	if claim.Labels[projectLabel] != "" {
		sources, err := p.sources(ctx)
		return since, slices.ContainsFunc(sources, func(s delivery.Source) bool {
			return slices.ContainsFunc(s.Status.Inventory, func(i delivery.Item) bool {
				return i.Kind == delivery.KindComposeProject && i.Namespace == claim.Namespace
			})
		}), err
	}
	sets, err := p.client.AppsV1().StatefulSets(claim.Namespace).List(ctx, metav1.ListOptions{LabelSelector: delivery.SourceLabel})
	if err != nil {
		return since, false, fmt.Errorf("list the StatefulSets of namespace %s: %w", claim.Namespace, err)
	}
	i := slices.IndexFunc(sets.Items, func(set appsv1.StatefulSet) bool { made, _ := madeBy(&set, claim.Name); return made })
	if i < 0 {
		return since, false, nil
	}
	return sets.Items[i].CreationTimestamp.Time, true, nil
}

// formerData says how to get the data of a deleted claim of the same name, or returns "" if there is none. Unless since
// is zero, only data from before that time counts: a StatefulSet that replaces a claim of its own is resetting a replica.
func (p *provisioner) formerData(ctx context.Context, claim *corev1.PersistentVolumeClaim, since time.Time) (string, error) {
	counts := func(at time.Time) bool { return since.IsZero() || at.Before(since) }
	volumes, err := p.volumes.List(labels.Everything())
	if err != nil {
		return "", fmt.Errorf("list volumes: %w", err)
	}
	for _, pv := range volumes {
		ref := pv.Spec.ClaimRef
		if volume.Name(pv) != "" && ref != nil && ref.Namespace == claim.Namespace && ref.Name == claim.Name &&
			ref.UID != claim.UID && counts(pv.CreationTimestamp.Time) {
			if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
				return "wait until " + volume.Home(pv) + " has finished deleting volume " + pv.Name, nil
			}
			return "run `rookery delete pv " + pv.Name + "`, which keeps the data, and then `rookery volumes restore`", nil
		}
	}
	kept, err := p.cfg.Kept(ctx)
	if err != nil {
		return "", fmt.Errorf("list kept data: %w", err)
	}
	for _, k := range slices.Backward(kept.Items) { // newest first
		if k.Claim == claim.Namespace+"/"+claim.Name && isDeletedVolume(k) && counts(*cmp.Or(k.At, &k.Since)) {
			return "run `rookery volumes restore " + k.ID + "`", nil
		}
	}
	return "", nil
}

func isDeletedVolume(k inventory.Kept) bool {
	return slices.Contains([]string{volume.KindLocal, volume.KindReplicated}, k.Kind) &&
		slices.Contains([]string{lifecycle.Deleted, lifecycle.Retained, lifecycle.Orphaned}, k.Reason)
}
