package restic

import (
	"context"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// Cluster runs restic on its peers, with their settings.
type Cluster interface {
	// OpenRestic is [Repository.Open] on any peer.
	OpenRestic(ctx context.Context) (backup.Repository, error)
	// SaveToRestic is [Repository.Save] on the peer that has the volume.
	SaveToRestic(ctx context.Context, job Job) (Saved, error)
}

// SaveAll saves the files of b's volumes one after the other, and notes their snapshots in b, which is written after
// that. A volume that cannot be saved says why in its Lacks, so the state is saved whatever is wrong with the
// repository; the error is that of ctx. each is told of the volumes that were saved.
func SaveAll(ctx context.Context, c Cluster, b *backup.Backup, each func(backup.Volume, Saved)) error {
	repository, unopened := c.OpenRestic(ctx)
	b.Restic = &repository
	for i := range b.Volumes {
		v := &b.Volumes[i]
		saved, err := Saved{}, unopened
		if err == nil {
			saved, err = c.SaveToRestic(ctx, Job{
				Repository: repository.ID, Cluster: b.Cluster, Backup: b.Name(nil), Volume: v.Name, Claim: v.Claim,
				Partial: true,
			})
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			b.NoteLack(v, err)
			continue
		}
		v.Snapshot, v.Sum, v.Files, v.Bytes = saved.Snapshot, "restic-"+saved.Snapshot, saved.Files, saved.Bytes
		v.Damaged = saved.Damaged
		b.NoteUnsettled(i)
		each(*v, saved)
	}
	return nil
}
