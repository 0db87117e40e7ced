package mounts

import (
	"context"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/volume"
)

// podWith is a pod of this peer that has only one claim. A mount needs the lease if that pod would.
func (s *Server) podWith(namespace, claim string) *v1.Pod {
	source := v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
	pod := &v1.Pod{Spec: v1.PodSpec{NodeName: s.cfg.Self, Volumes: []v1.Volume{{VolumeSource: source}}}}
	pod.Namespace = namespace
	return pod
}

// awaitPeers holds a change back while this peer has paused its pods early. It ends with the lease at the latest.
func (g *grant) awaitPeers(ctx context.Context) error {
	for g.isolated != nil && g.isolated() {
		if err := g.fenced(); err != nil {
			return err
		} else if !backoff.Sleep(ctx, look/4) {
			return ctx.Err()
		}
	}
	return nil
}

// Bound is a folder whose files programs of the machine may have.
type Bound struct {
	Anchor string // its name in the run directory
	Claim  string // as NAMESPACE/NAME
	Fenced bool   // it has to take no writes while this peer has no lease
}

// Bound returns the folders with a bind mount, sorted. It does not block. known is false until this peer has had a
// quorum. A peer that departs has none: no daemon would resume their programs, which a shutdown has to end.
func (b *Binder) Bound() (all []Bound, known bool) {
	cfg := &b.server.cfg
	if departing, _ := b.departure(); departing {
		return nil, true
	} else if !cfg.Copier.Synced() {
		return nil, false
	}
	for _, one := range b.all() {
		a := one.anchor.Load()
		if a == nil {
			continue
		}
		_, pv := one.objects()
		fenced := pv != nil && cfg.Lease().Applies(b.server.podWith(one.claim.Namespace, one.claim.Claim))
		if fenced && len(volume.Copies(pv)) == 0 { // nothing can take over, so it is paused only together with a pod
			_, _, fenced = cfg.Copier.Standing(a.Volume)
		}
		all = append(all, Bound{a.Folder, one.name(), fenced})
	}
	slices.SortFunc(all, func(x, y Bound) int { return strings.Compare(x.Anchor, y.Anchor) })
	return all, true
}
