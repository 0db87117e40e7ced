package volumes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// ForBackup are listed volumes as a backup names them. One that has never had files is left out. Those of
// one kind and peer follow each other, as package session requires.
func ForBackup(listed []inventory.Volume) (all []backup.Volume) {
	for _, v := range slices.SortedStableFunc(slices.Values(listed), func(a, b inventory.Volume) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Peer, b.Peer))
	}) {
		if !v.Importing && !claims.Staging(v.Claim) {
			all = append(all, backup.Volume{
				Name: v.Name, Claim: v.Claim, Alias: v.Alias, Size: v.Bytes, Used: v.Used, Unsettled: v.Unsettled, Damaged: v.Damaged,
			})
		}
	}
	return all
}

// List implements [take.Volumes].
func (v *Volumes) List(ctx context.Context) ([]backup.Volume, error) {
	listed, err := v.Survey.Volumes(ctx)
	return ForBackup(listed), err
}

// Deleted implements [take.Volumes].
func (v *Volumes) Deleted(ctx context.Context, name string) (bool, error) {
	return take.VolumeDeleted(ctx, v.Client, name)
}

// Restoring tells whether a volume awaits its files from a backup.
func (v *Volumes) Restoring(ctx context.Context) (bool, error) {
	all, err := v.Client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("look whether a volume awaits its files: %w", err)
	}
	return slices.ContainsFunc(all.Items, func(pv v1.PersistentVolume) bool {
		return pv.Annotations[volume.AwaitsAnnotation] != "" && !volume.AwaitsImport(&pv) && pv.DeletionTimestamp == nil
	}), nil
}

// Unsettled tells whether a volume is in an update or a restore.
func (v *Volumes) Unsettled() (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // the survey waits less for a peer
	defer cancel()
	all, err := v.List(ctx)
	return slices.ContainsFunc(all, func(v backup.Volume) bool { return v.Unsettled != "" }), err
}

// Archive opens a tar archive of a volume's files, whichever peer has them.
func (v *Volumes) Archive(ctx context.Context, name string) (io.ReadCloser, error) {
	home, err := v.Files.Home(ctx, name)
	if err != nil {
		return nil, err
	}
	if home != v.cfg.Self {
		client, err := v.cfg.Remote.Admin(home)
		if err != nil {
			return nil, err
		}
		return client.ReadVolume(ctx, name)
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(v.Files.Read(ctx, name, w)) }()
	return r, nil
}

// FillVolume unpacks a tar archive into a volume that is empty or awaits its files, whichever peer has it.
func (v *Volumes) FillVolume(ctx context.Context, name string, archive io.Reader) error {
	switch home, err := v.homeOf(ctx, name); {
	case err != nil:
		return err
	case home != nil:
		return home.FillVolume(ctx, name, archive)
	}
	return v.fill(ctx, name, archive)
}
