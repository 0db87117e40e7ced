package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/dropped"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

func (s *set) volumes() rewind.Volumes {
	alive := s.Alive()
	return rewind.Volumes{API: s.API, Peers: s.Peers, Alive: func(peer string) bool { return slices.Contains(alive, peer) }}
}

// unattended tells whether no person has asked for the restore.
func unattended(cp *checkpoint.Checkpoint) bool {
	return cp.Spec.Restore == nil || cp.Spec.Restore.Unattended != ""
}

// targets reads the volumes and snapshots of a restore. It is a [executor.Obstacle] if one is gone, unless an
// update has deleted its claim.
func (s *set) targets(ctx context.Context, cp *checkpoint.Checkpoint) ([]*rewind.State, error) {
	var all []rewind.Target
	for _, v := range cp.Affected() {
		bound, err := s.volumeOf(ctx, cp.Namespace, v.Claim)
		if err != nil {
			return nil, err
		}
		if bound == nil {
			if deleted, err := dropped.Read(ctx, s.API, cp.Namespace); err != nil {
				return nil, err
			} else if deleted[v.Claim].Volume == v.Name {
				continue // it gets its kept data when the old version creates it
			}
		}
		content, err := s.contentOf(ctx, cp, v)
		if err != nil {
			return nil, err
		}
		if bound == nil || bound.Name != v.Name || volume.Name(bound) != content.Source.Name {
			return nil, executor.Gone("claim %s was deleted since: `rookery volumes points %[1]s` lists its data",
				lookup.Claim(ctx, s.API, "", cp.Namespace+"/"+v.Claim))
		}
		from := inventory.Kept{Name: content.Name, Snapshot: v.ID, Peers: append([]string{content.Primary()}, content.Copies...)}
		all = append(all, rewind.Target{Volume: v.Name, Epoch: v.Epoch, From: from, Gated: true, Unattended: unattended(cp)})
	}
	return s.volumes().Read(ctx, all)
}

// atPresentEpochs returns the volumes of a Checkpoint, with the epochs that some claims have now. So an earlier restore
// from the same snapshots does not pass for the one that begins.
func (s *set) atPresentEpochs(ctx context.Context, cp *checkpoint.Checkpoint, claims []string) ([]checkpoint.Volume, error) {
	all := slices.Clone(cp.Status.Volumes)
	for i, v := range all {
		if !slices.Contains(claims, v.Claim) {
			continue
		}
		if pv, err := s.volumeOf(ctx, cp.Namespace, v.Claim); err != nil {
			return nil, err
		} else if pv != nil && pv.Name == v.Name {
			all[i].Epoch = new(volume.RecordOf(pv, nil)).Epoch().Number
		}
	}
	return all, nil
}

// lock makes an operation of a request to restore claims. It is a [executor.Obstacle] if another one has one of them.
func (s *set) lock(ctx context.Context, cp *checkpoint.Checkpoint, claims []string) error {
	if s.Operations == nil || len(claims) == 0 {
		return nil
	}
	op := undoOperation(cp, cp.Spec.Restore.ID, claims)
	err := s.Operations.Begin(ctx, op)
	if !errors.As(err, new(*operation.Busy)) {
		return err
	} else if s.since("lock "+op.ID) < operation.Patience {
		return errUndecided
	}
	return executor.NotNow("%v", err)
}
