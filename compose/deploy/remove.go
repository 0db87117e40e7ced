package deploy

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/compose"
)

// RemoveOptions are the flags of `rm`.
type RemoveOptions struct {
	// Stop removes also containers that run. Anonymous deletes the claims of their anonymous volumes.
	Stop, Anonymous bool
	// Confirm, if not nil, is asked with the names of the containers, which may be none. Unless it agrees, nothing goes.
	Confirm func(containers []string) bool
}

// Remove removes those of these services, or of all, whose containers are all stopped or have ended.
func (p *Project) Remove(ctx context.Context, services []string, o RemoveOptions) error {
	live, err := p.list(ctx, allKinds()...)
	if err != nil {
		return err
	}
	s, err := p.read(live)
	if err != nil {
		return err
	}
	var leaving, staying []*workload
	var names []string
	for _, w := range slices.Concat(s.workloads, s.oneOffs) {
		if len(services) > 0 && !w.runsAny(services) || !w.isIdle() && !o.Stop {
			staying = append(staying, w)
			continue
		}
		leaving = append(leaving, w)
		for _, c := range w.containers() {
			names = append(names, c.Name)
		}
	}
	if o.Confirm != nil && !o.Confirm(names) {
		return nil
	}
	if err := p.remove(ctx, leaving, nil); err != nil {
		return err
	}
	if err := p.sweep(ctx, live, staying); err != nil || !o.Anonymous {
		return err
	}
	return p.deleteClaims(ctx, live, staying, func(claim *v1.PersistentVolumeClaim) bool {
		return claim.Labels[compose.ClaimLabel] == compose.AnonymousClaim &&
			slices.ContainsFunc(leaving, func(w *workload) bool { return w.mounts(claim.Name) })
	})
}

// deleteClaims deletes the project's claims that are chosen and that no pod needs, and waits until they are gone.
func (p *Project) deleteClaims(ctx context.Context, live inventory, staying []*workload,
	chosen func(*v1.PersistentVolumeClaim) bool) error {
	claims, err := allTyped[v1.PersistentVolumeClaim](live.of(kindClaim))
	if err != nil {
		return err
	}
	claims = filter(claims, func(claim *v1.PersistentVolumeClaim) bool {
		if !p.has(claim) || !chosen(claim) {
			return false
		}
		user := p.userOf(claim.Name, live, staying)
		if user != "" {
			p.warn(key{kindClaim, claim.Name}.String(), "is kept, since %s still uses it", user)
		}
		return user == ""
	})
	err = each(claims, func(_ int, claim *v1.PersistentVolumeClaim) error { return p.delete(ctx, kindClaim, claim, nil) })
	if err == nil && len(claims) > 0 && !p.client.DryRun {
		err = p.awaitClaims(ctx, func(o *object) bool {
			return slices.ContainsFunc(claims, func(claim *v1.PersistentVolumeClaim) bool { return claim.UID == o.GetUID() })
		})
	}
	if err != nil {
		return err
	}
	for _, claim := range claims {
		p.progress("Volume", claim.Name, "Removed")
	}
	if slices.ContainsFunc(claims, func(claim *v1.PersistentVolumeClaim) bool { return claim.Spec.VolumeName != "" }) {
		p.note("volumes", "their data is kept for a day. To take this back, find it with `rookery volumes kept -n %s`, and "+
			"run `rookery volumes restore ID` before the next `up`", p.Namespace)
	}
	return nil
}

// userOf names a workload that stays and has a claim, or such a pod that is not the project's; "" if there is none.
func (p *Project) userOf(claim string, live inventory, staying []*workload) string {
	if w := first(staying, func(w *workload) bool { return w.mounts(claim) }); w != nil {
		return "service " + w.Services[0].Service
	}
	for _, pod := range live.of(kindPod) {
		if w, err := readWorkload(p.Name, pod); err == nil && !p.has(pod) && w.mounts(claim) {
			return keyOf(pod).String()
		}
	}
	return ""
}

// awaitClaims waits until the project has no such claim.
func (p *Project) awaitClaims(ctx context.Context, such func(*object) bool) error {
	return p.until(ctx, func(s *snapshot) (bool, error) {
		left := filter(s.objects.of(kindClaim), such)
		for _, claim := range left {
			if at := claim.GetDeletionTimestamp(); at != nil && metav1.Now().Sub(at.Time) > 3*tellAfter {
				p.warn(keyOf(claim).String(), "is being deleted, and goes when no pod uses it: `rookery -n %s describe pvc %s` "+
					"lists them", p.Namespace, claim.GetName())
			}
		}
		return len(left) == 0, nil
	}, kindClaim)
}

func (p *Project) isGone(ctx context.Context, owner *metav1.OwnerReference) (bool, error) {
	o, err := p.resource(owner.Kind, p.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return true, nil
	} else if err != nil {
		return false, fmt.Errorf("read %s: %w", key{owner.Kind, owner.Name}, err)
	}
	return o.GetUID() != owner.UID, nil
}
