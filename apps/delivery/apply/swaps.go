package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// mount is a claim in a container of a workload. Of a StatefulSet's template, it is the first pod's claim.
type mount struct {
	workload, claim delivery.Item
	// image has neither a registry nor a version.
	image, path string
	// template is nil unless a StatefulSet creates the claim.
	template *corev1.PersistentVolumeClaim
}

// checkSwaps refuses a revision in which an empty claim takes the place of a bound one, as after a rename. The
// application would be healthy without its data, and the update would count as good.
func (h *rehearsal) checkSwaps(ctx context.Context, preview *Preview) error {
	after, err := mountsOf(preview.Workloads, func(item delivery.Item) (*object, error) { return h.declared[item], nil })
	if len(after) == 0 || err != nil {
		return err
	}
	before, err := h.liveMounts(ctx, preview.Workloads)
	if err != nil {
		return err
	}
	has := func(all []mount, workload, claim delivery.Item) bool {
		return slices.ContainsFunc(all, func(m mount) bool { return m.workload == workload && m.claim == claim })
	}
	refusals := map[delivery.Item]error{}
	var errs []error
	for _, old := range before {
		for _, next := range after {
			renamed := h.declared[old.workload] == nil && old.image == next.image && old.path == next.path
			if (renamed || old.workload == next.workload) && refusals[old.claim] == nil &&
				!has(after, next.workload, old.claim) && !has(before, next.workload, next.claim) {
				refusals[old.claim] = h.checkSwap(ctx, old, next)
				errs = append(errs, h.about(next.workload, refusals[old.claim]))
			}
		}
	}
	return errors.Join(errs...)
}

func (h *rehearsal) checkSwap(ctx context.Context, old, next mount) error {
	full, err := h.boundClaim(ctx, old.claim)
	if full == nil || full.GetLabels()[alias.KindLabel] == alias.Copy ||
		full.GetAnnotations()[delivery.ReplaceableAnnotation] == "true" ||
		full.GetAnnotations()[delivery.PruneAnnotation] == "true" {
		return err
	}
	if bound, err := h.boundClaim(ctx, next.claim); bound != nil || err != nil {
		return err
	}
	claim := next.template
	if claim == nil {
		if claim, err = future[corev1.PersistentVolumeClaim](ctx, h, next.claim); err != nil {
			return err
		}
	}
	if claim.Spec.DataSource != nil || claim.Spec.DataSourceRef != nil || claim.Spec.VolumeName != "" ||
		claim.Labels[alias.KindLabel] == alias.Copy {
		return nil
	}
	return fmt.Errorf("it would start on the new, empty claim %s, and its data is in the claim %s: "+
		"go back to the old name to keep the data, or start empty after `rookery -n %s annotate pvc %s %s=true`",
		alias.Alone(claim).In(next.claim.Namespace, next.claim.Name), alias.Name(full),
		old.claim.Namespace, old.claim.Name, delivery.ReplaceableAnnotation)
}

// boundClaim is nil for a claim that has no volume, or that the account may not read.
func (p *pass) boundClaim(ctx context.Context, item delivery.Item) (*object, error) {
	live, err := p.get(ctx, item)
	if apierrors.IsForbidden(err) || live != nil && text(live, "spec", "volumeName") == "" {
		return nil, nil
	}
	return live, err
}

// liveMounts are those that the cluster has, of these workloads and of all others of the Source.
func (p *pass) liveMounts(ctx context.Context, workloads []delivery.Item) ([]mount, error) {
	for _, item := range p.source.Status.Inventory {
		members, _, err := p.members(ctx, item)
		if err != nil {
			return nil, p.about(item, err)
		}
		workloads = slices.Concat(workloads, filter(members, func(m delivery.Item) bool { return p.declared[m] == nil }))
	}
	return mountsOf(workloads, func(item delivery.Item) (*object, error) { return p.get(ctx, item) })
}

// mountsOf leaves out Jobs, whose claims may be for one run, and the workloads for which get returns nil.
func mountsOf(items []delivery.Item, get func(delivery.Item) (*object, error)) (all []mount, _ error) {
	for _, item := range filter(items, func(item delivery.Item) bool { return isWorkload(item) && !is(item, kindJob) }) {
		var mounts []mount
		o, err := get(item)
		if o != nil {
			mounts, err = mountsIn(o)
		}
		if all = append(all, mounts...); err != nil {
			return nil, fmt.Errorf("read the claims of %s: %w", item, err)
		}
	}
	return all, nil
}

func mountsIn(workload *object) (all []mount, _ error) {
	spec, err := typed[corev1.PodSpec](podSpecOf(workload))
	set := &appsv1.StatefulSet{}
	if err == nil && kindOf(workload) == kindStatefulSet {
		set, err = typed[appsv1.StatefulSet](workload.Object)
	}
	if err != nil {
		return nil, err
	}
	claims, templates := map[string]string{}, map[string]*corev1.PersistentVolumeClaim{}
	for _, v := range spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			claims[v.Name] = v.PersistentVolumeClaim.ClaimName
		}
	}
	first := cmp.Or(set.Spec.Ordinals, &appsv1.StatefulSetOrdinals{}).Start
	for _, t := range set.Spec.VolumeClaimTemplates {
		claims[t.Name], templates[t.Name] = fmt.Sprintf("%s-%s-%d", t.Name, set.Name, first), &t
	}
	for _, c := range slices.Concat(spec.Containers, spec.InitContainers) {
		image, _, _ := strings.Cut(path.Base(strings.ReplaceAll(c.Image, "@", ":")), ":")
		for _, m := range filter(c.VolumeMounts, func(m corev1.VolumeMount) bool { return claims[m.Name] != "" }) {
			claim := newItem(kindClaim, workload.GetNamespace(), claims[m.Name])
			all = append(all, mount{itemOf(workload), claim, image, m.MountPath, templates[m.Name]})
		}
	}
	return all, nil
}
