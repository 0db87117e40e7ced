package deploy

import (
	"context"
	"fmt"
	"math"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// choosePools has the new claims of live folders prefer the pool on their folder's disk. A file that is only read is
// not worth a new pool.
func (u *upgrade) choosePools(ctx context.Context) error {
	for _, f := range u.plan.Fills {
		claim := u.newFolderClaim(f)
		if claim == nil || f.ReadOnly || claim.Annotations[volume.PoolAnnotation] != "" {
			continue
		}
		switch pool, err := u.client.machine().Pool(ctx, folder.PoolRequest{Path: f.Source}); {
		case err != nil:
			return fmt.Errorf("look at the disk of %s: %w", f.Source, err)
		case pool.Unsuited != "":
			u.note(f.Path, "the data of %s goes to the disk of Rookery's data directory, because %s", f.Source, pool.Unsuited)
		case pool.Name != "":
			claim.Annotations[volume.PreferredPoolAnnotation] = pool.Name
		}
	}
	return nil
}

// addPools creates those that were chosen and do not exist.
func (u *upgrade) addPools(ctx context.Context) error {
	for _, f := range u.plan.Fills {
		claim := u.newFolderClaim(f)
		if claim == nil || claim.Annotations[volume.PreferredPoolAnnotation] == "" || claim.Annotations[volume.PoolAnnotation] != "" {
			continue
		}
		pool, err := u.client.machine().Pool(ctx, folder.PoolRequest{Path: f.Source, Add: true})
		if err != nil {
			return fmt.Errorf("add a pool on the disk of %s: %w. To use the disk of Rookery's data directory instead, "+
				"give the mount `x-rookery: {pool: default}`", f.Source, err)
		}
		if pool.New {
			u.note(f.Path, "the data of %s stays on its disk, in the new pool %s. Leave %s alone. %s. "+
				"Other peers keep copies in their default pool, until `rookery pools add %[2]s PEER DIRECTORY`",
				f.Source, pool.Name, pool.Dir, contents.MarkAdvice)
		}
		if pool.Name != claim.Annotations[volume.PreferredPoolAnnotation] { // another disk has just taken that name
			if err := u.patch(ctx, key{kindClaim, f.Claim}, pool.Name, "metadata", "annotations", volume.PreferredPoolAnnotation); err != nil {
				return err
			}
		}
	}
	return nil
}

// newFolderClaim is the planned claim of a live folder that has no volume yet; nil for any other fill.
func (u *upgrade) newFolderClaim(f compose.Fill) *v1.PersistentVolumeClaim {
	if old := u.survey.Site.Claims[f.Claim]; !f.Live || old != nil && old.Spec.VolumeName != "" {
		return nil
	}
	for _, planned := range u.plan.Objects {
		if claim, is := planned.(*v1.PersistentVolumeClaim); is && claim.Name == f.Claim {
			return claim
		}
	}
	return nil
}

// roomFor implements binds.Machine.
func (u *upgrade) roomFor(ctx context.Context, path string) (folder.Pool, error) {
	pool, err := u.client.machine().Pool(ctx, folder.PoolRequest{Path: path})
	if err == nil && pool.Name == "" {
		pool.Room, err = u.roomForCopies(ctx)
	}
	return pool, err
}

// roomForCopies is what both this peer and the roomiest other one have for replicated volumes.
func (u *upgrade) roomForCopies(ctx context.Context) (int64, error) {
	own, other := int64(math.MaxInt64), int64(-1)
	for _, peer := range u.survey.Answering() {
		rooms, err := u.survey.Room(ctx, peer)
		switch room, known := rooms[volume.KindReplicated]; {
		case err != nil:
			return 0, fmt.Errorf("ask %s for its free space: %w", peer, err)
		case known && peer == u.survey.Site.Local:
			own = room
		case known:
			other = max(other, room)
		}
	}
	if other < 0 {
		return own, nil
	}
	return min(own, other), nil
}
