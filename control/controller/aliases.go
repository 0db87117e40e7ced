package controller

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

// noteAliases keeps the [alias.Annotation] of our volumes as their claims say. It leaves those alone that are being
// bound: after a conflict, the binder would try again only in 15 s.
func (p *provisioner) noteAliases(ctx context.Context, claims []*corev1.PersistentVolumeClaim,
	volumes []*corev1.PersistentVolume) (failed error) {
	aliases := alias.NewSet(alias.All(claims))
	for _, pv := range volumes {
		if volume.Name(pv) == "" || pv.Status.Phase != corev1.VolumeBound || volume.ClaimOf(pv, p.claims) == nil {
			continue
		}
		next := pv.DeepCopy()
		if aliases.Annotate(next); next.Annotations[alias.Annotation] == pv.Annotations[alias.Annotation] {
			continue
		}
		if _, err := p.client.CoreV1().PersistentVolumes().Update(ctx, next, metav1.UpdateOptions{}); err != nil && !stale(err) {
			failed = errors.Join(failed, fmt.Errorf("note the alias of volume %s: %w", pv.Name, err))
		}
	}
	return failed
}
