package peer

import (
	"context"
	"net/netip"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rebuild"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/peer/recovery"
	"github.com/rundigitalplatform/rookery/peer/volumes"
)

// Backups are made by the leader. The zero value makes none.
type Backups = schedule.Settings

// AllVolumes stands for every claim in [VolumesOf].
const AllVolumes = take.AllVolumes

// VolumesOf is [take.VolumesOf] for volumes as the admin API lists them.
func VolumesOf(claims []string, all []adminapi.Volume) ([]backup.Volume, error) {
	return take.VolumesOf(claims, volumes.ForBackup(all))
}

// VolumeDeleted is [take.VolumeDeleted].
func VolumeDeleted(ctx context.Context, client kubernetes.Interface, name string) (bool, error) {
	return take.VolumeDeleted(ctx, client, name)
}

// LackingKeys is [rebuild.LackingKeys].
func LackingKeys(b *backup.Backup, more []keyring.Key) ([]string, error) {
	return rebuild.LackingKeys(b, more)
}

// CanRestore is [rebuild.CanRestore].
func CanRestore(dir string) error { return rebuild.CanRestore(dir) }

// Restore is [rebuild.Restore].
func Restore(dir string, keysTo keyring.File, name string, addrs []netip.Addr, b *backup.Backup,
	more []keyring.Key) error {
	return rebuild.Restore(dir, keysTo, name, addrs, b, more)
}

// Recovery is what a peer would go on with.
type Recovery = recovery.Plan

// Recover is [recovery.Recover].
func Recover(dir string, agreed func(Recovery) bool) error { return recovery.Recover(dir, agreed) }
