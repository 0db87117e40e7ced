package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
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
		for _, c := range w.Containers() {
			names = append(names, c.Name)
		}
	}
	if o.Confirm != nil && !o.Confirm(names) {
		return nil
	}
	if _, err := p.rememberHomes(ctx, s); err != nil {
		return err
	}
	if err := p.remove(ctx, leaving, nil); err != nil {
		return err
	}
	if err := errors.Join(p.sweep(ctx, live, staying), p.releaseFolders(ctx, live)); err != nil || !o.Anonymous {
		return err
	}
	return p.deleteClaims(ctx, live, staying, func(claim *v1.PersistentVolumeClaim) bool {
		return claim.Labels[alias.KindLabel] == alias.Anonymous &&
			slices.ContainsFunc(leaving, func(w *workload) bool { return w.mounts(claim.Name) })
	})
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
