package fill

import (
	"context"
	"fmt"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// checkRoom refuses the fills that do not fit on their peer together with those before them. sizes are the bytes that
// each of plan.Fills has still to copy. No peer is asked for a small copy.
func (f Filler) checkRoom(ctx context.Context, plan *compose.Plan, sizes []int64) error {
	taken := map[string]int64{} // by peer
	for i, fill := range plan.Fills {
		if sizes[i] == 0 || f.Room == nil || kindOf(plan, fill.Claim) == "" {
			continue
		}
		peer, err := f.peerFor(ctx, plan, fill.Claim)
		if err != nil {
			return err
		}
		before := taken[peer]
		if taken[peer] += sizes[i]; taken[peer] < large {
			continue
		}
		rooms, err := f.Room(ctx, peer)
		if err != nil {
			return fmt.Errorf("ask %s for its free space: %w", peer, err)
		}
		if room, known := rooms[kindOf(plan, fill.Claim)]; known && taken[peer] > room {
			found := refusal("%s has %s, and the volumes of %s have room for %s of it: free %s there, or write its "+
				"absolute path to use it where it is", fill.Source, units.BytesSize(float64(sizes[i])), peer,
				units.BytesSize(float64(max(room-before, 0))), units.BytesSize(float64(taken[peer]-room)))
			found.Path, taken[peer] = fill.Path, before
			plan.Findings = append(plan.Findings, found)
		}
	}
	return nil
}

// kindOf is the class of a claim of the plan. The built-in classes are named by their kind of volume.
func kindOf(plan *compose.Plan, name string) string {
	for _, object := range plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is && claim.Name == name && claim.Spec.StorageClassName != nil {
			if claim.Annotations[volume.PoolAnnotation] != "" || claim.Annotations[volume.PreferredPoolAnnotation] != "" {
				return "" // peers tell only the room of their default pool
			}
			return *claim.Spec.StorageClassName
		}
	}
	return volume.KindReplicated
}
