package mounts

import (
	"context"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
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

// Bound returns the folders with a bind mount, sorted. pods are this peer's by their claims; nil: they are not known.
// It does not block. known is false until this peer has had a quorum. A peer that departs has no folders: no daemon
// would resume their programs, which a shutdown has to end.
func (b *Binder) Bound(pods map[string][]*v1.Pod) (all []Bound, known bool) {
	cfg := &b.server.cfg
	if departing, _ := b.departure(); departing {
		return nil, true
	} else if pods == nil || !cfg.Copier.Synced() {
		return nil, false
	}
	for _, one := range b.all() {
		if a := one.anchor.Load(); a != nil {
			_, pv := one.objects()
			standIn := b.server.podWith(one.claim.Namespace, one.claim.Claim)
			all = append(all, Bound{a.Folder, one.name(), isFenced(pv, pods[one.name()], standIn, cfg.Lease().Applies)})
		}
	}
	slices.SortFunc(all, func(x, y Bound) int { return strings.Compare(x.Anchor, y.Anchor) })
	return all, true
}

// isFenced tells whether a folder needs the lease. It does if one of its pods does. Without pods it does if a pod would,
// and a copy can take over.
func isFenced(pv *v1.PersistentVolume, pods []*v1.Pod, standIn *v1.Pod, needsLease func(*v1.Pod) bool) bool {
	if len(pods) > 0 {
		return slices.ContainsFunc(pods, needsLease)
	}
	return pv != nil && len(volume.Copies(pv)) > 0 && needsLease(standIn)
}
