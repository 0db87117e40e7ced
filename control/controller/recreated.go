package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/workloads"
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
	origin, err := p.sourceOf(ctx, claim)
	if err != nil {
		return err
	}
	why, err := p.formerData(ctx, claim, origin)
	if why == "" && volume.AwaitsFormerData(claim) {
		why = "whose data is no longer kept: delete the claim and restore it from a backup"
	}
	if why == "" || err != nil {
		return err
	}
	return refuse("a Source has recreated the deleted claim, %s. To start empty instead, run `rookery -n %s annotate pvc %s %s=true`",
		why, claim.Namespace, claim.Name, delivery.ReplaceableAnnotation)
}

// isDisposable reports whether a claim may start empty: its owner says so, or Compose deletes it routinely.
func isDisposable(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[delivery.ReplaceableAnnotation] == "true" || claim.Labels[alias.KindLabel] == alias.Copy ||
		metav1.HasAnnotation(claim.ObjectMeta, replica.NumberAnnotation)
}

// sourced says how a claim comes from a Source.
type sourced struct {
	owner string    // the Source's [delivery.Source.Owner]; "": the claim comes from no Source
	since time.Time // when the StatefulSet that made the claim was created; zero without a StatefulSet
}

// sourceOf finds the Source of a claim: directly, through a Compose project, or through a StatefulSet.
func (p *provisioner) sourceOf(ctx context.Context, claim *corev1.PersistentVolumeClaim) (sourced, error) {
	if owner := claim.Labels[workloads.SourceLabel]; owner != "" {
		return sourced{owner: owner}, nil
	}
	if claim.Labels[projectLabel] != "" {
		sources, err := p.sources(ctx)
		for _, s := range sources {
			if slices.ContainsFunc(s.Status.Inventory, func(i delivery.Item) bool {
				return i.Kind == delivery.KindComposeProject && i.Namespace == claim.Namespace
			}) {
				return sourced{owner: s.Owner()}, nil
			}
		}
		return sourced{}, err
	}
	sets, err := p.client.AppsV1().StatefulSets(claim.Namespace).List(ctx, metav1.ListOptions{LabelSelector: workloads.SourceLabel})
	if err != nil {
		return sourced{}, fmt.Errorf("list the StatefulSets of namespace %s: %w", claim.Namespace, err)
	}
	for _, set := range sets.Items {
		if made, _ := madeBy(&set, claim.Name); made {
			return sourced{set.Labels[workloads.SourceLabel], set.CreationTimestamp.Time}, nil
		}
	}
	return sourced{}, nil
}

// formerData describes the data of a deleted claim of the same name, or returns "" if there is none. For a StatefulSet,
// only data from before its creation counts: a StatefulSet that replaces a claim of its own is resetting a replica.
func (p *provisioner) formerData(ctx context.Context, claim *corev1.PersistentVolumeClaim, origin sourced) (string, error) {
	if origin.owner == "" {
		return "", nil
	}
	const exists = "whose data still exists: "
	counts := func(at time.Time) bool { return origin.since.IsZero() || at.Before(origin.since) }
	volumes, err := p.volumes.List(labels.Everything())
	if err != nil {
		return "", fmt.Errorf("list volumes: %w", err)
	}
	for _, pv := range volumes {
		ref := pv.Spec.ClaimRef
		if volume.Name(pv) != "" && ref != nil && ref.Namespace == claim.Namespace && ref.Name == claim.Name &&
			ref.UID != claim.UID && counts(pv.CreationTimestamp.Time) {
			if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
				return exists + "wait until " + volume.Home(pv) + " has finished deleting volume " + pv.Name, nil
			}
			return exists + "run `rookery delete pv " + pv.Name + "`, which keeps the data, and then `rookery volumes restore`", nil
		}
	}
	kept, err := p.cfg.Kept(ctx)
	if err != nil {
		return "", fmt.Errorf("list kept data: %w", err)
	}
	for _, k := range slices.Backward(kept.Items) { // newest first
		if k.Claim == claim.Namespace+"/"+claim.Name && isDeletedVolume(k) && counts(*cmp.Or(k.At, &k.Since)) {
			return exists + "run `rookery volumes restore " + k.ID + "` before it expires", p.noteFormerData(ctx, claim, k.ID)
		}
	}
	if len(kept.Unasked) == 0 {
		return "", nil
	}
	sources, err := p.sources(ctx)
	if !isCorrection(claim, origin, sources) {
		return "", err
	}
	return "whose data may be on a peer that does not answer: bring back " + strings.Join(slices.Sorted(maps.Keys(kept.Unasked)), ", "), nil
}

// isCorrection reports whether a Source has created a claim between its updates, and so in place of a deleted claim. A
// StatefulSet that was scaled up later has new claims.
func isCorrection(claim *corev1.PersistentVolumeClaim, origin sourced, sources []delivery.Source) bool {
	i := slices.IndexFunc(sources, func(s delivery.Source) bool { return s.Owner() == origin.owner })
	return i >= 0 && sources[i].Status.Current != nil && sources[i].Status.Update == nil &&
		(origin.since.IsZero() || claim.CreationTimestamp.Sub(origin.since) < time.Minute)
}

// noteFormerData sets [volume.FormerDataAnnotation].
func (p *provisioner) noteFormerData(ctx context.Context, claim *corev1.PersistentVolumeClaim, id string) error {
	if claim.Annotations[volume.FormerDataAnnotation] == id {
		return nil
	}
	claim = claim.DeepCopy()
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, volume.FormerDataAnnotation, id)
	_, err := p.client.CoreV1().PersistentVolumeClaims(claim.Namespace).Update(ctx, claim, metav1.UpdateOptions{})
	return err
}

func isDeletedVolume(k inventory.Kept) bool {
	return slices.Contains([]string{volume.KindLocal, volume.KindReplicated}, k.Kind) &&
		slices.Contains([]string{lifecycle.Deleted, lifecycle.Retained, lifecycle.Orphaned}, k.Reason)
}
