package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

const (
	// snapshotLife is how long the restore point before an import is kept.
	snapshotLife = 24 * time.Hour
	// snapshotPatience is for a peer without btrfs, which copies the files.
	snapshotPatience = 30 * time.Minute
)

// importInto implements [importer].
func (w *worker) importInto(ctx context.Context, claim *v1.PersistentVolumeClaim, mirror func() error) error {
	before, err := w.history(ctx, claim)
	if err != nil {
		return err
	}
	if !w.record.Importing && !before.Local {
		if err := w.snapshot(ctx, claim); err != nil {
			return fmt.Errorf("take a snapshot first: %w", err)
		}
	}
	w.record.Importing = true
	if err := w.publish(ctx, claim, nil); err != nil {
		return err
	}
	if err := mirror(); err != nil {
		return err
	}
	if err := cmp.Or(w.awaitCopies(ctx, claim.Spec.VolumeName), w.catchUp(ctx)); err != nil {
		return err
	}
	after, err := w.history(ctx, claim)
	if err == nil && after.Epoch().Number != before.Epoch().Number {
		return errors.New("it has moved or failed over meanwhile")
	}
	return err
}

// awaitCopies returns when each copy that could be promoted has all that the volume has now. One that takes longer than
// the claim allows is outdated, and is not promoted.
func (w *worker) awaitCopies(ctx context.Context, name string) error {
	for since := time.Now(); backoff.Sleep(ctx, 300*time.Millisecond); {
		all, err := w.cfg.Volumes(ctx)
		i := slices.IndexFunc(all, func(v inventory.Volume) bool { return v.Name == name })
		if err != nil || i < 0 {
			return cmp.Or(err, errNoVolume)
		}
		behind := func(c inventory.Copy) bool { return !c.Outdated && !c.Away && (c.At == nil || c.At.Before(since)) }
		if !slices.ContainsFunc(all[i].Copies, behind) || time.Since(since) > cmp.Or(all[i].MaxLag, time.Minute) {
			return nil
		}
	}
	return ctx.Err()
}

// snapshot makes a restore point of a claim, and notes it in the record.
func (w *worker) snapshot(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	ctx, cancel := context.WithTimeout(ctx, snapshotPatience)
	defer cancel()
	api := w.cfg.Snapshots.SnapshotV1().VolumeSnapshots(claim.Namespace)
	taken, err := api.Create(ctx, &snapshotv1.VolumeSnapshot{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName: claim.Name + "-before-up-", Labels: map[string]string{folder.SnapshotLabel: string(claim.UID)},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: claim.Name, UID: claim.UID}},
		},
		Spec: snapshotv1.VolumeSnapshotSpec{Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &claim.Name}},
	}, metav1.CreateOptions{})
	for ; err == nil; taken, err = api.Get(ctx, taken.Name, metav1.GetOptions{}) {
		w.record.Snapshot = taken.Name
		status := ptr.Deref(taken.Status, snapshotv1.VolumeSnapshotStatus{})
		if ptr.Deref(status.ReadyToUse, false) {
			return nil
		}
		if status.Error != nil {
			return errors.Join(errors.New(ptr.Deref(status.Error.Message, "it has failed")), api.Delete(ctx, taken.Name, metav1.DeleteOptions{}))
		}
		backoff.Sleep(ctx, 100*time.Millisecond)
	}
	return err
}

// expire deletes the restore points that are old, unless an import is unfinished.
func (w *worker) expire(ctx context.Context) error {
	r := w.record
	if r.Snapshot == "" || r.Importing {
		return nil
	}
	api := w.cfg.Snapshots.SnapshotV1().VolumeSnapshots(r.Namespace)
	all, err := api.List(ctx, metav1.ListOptions{LabelSelector: folder.SnapshotLabel + "=" + string(r.UID)})
	if err != nil {
		return err
	}
	if len(all.Items) == 0 {
		r.Snapshot = ""
	}
	for _, old := range all.Items {
		if time.Since(old.CreationTimestamp.Time) > snapshotLife {
			err = errors.Join(err, api.Delete(ctx, old.Name, metav1.DeleteOptions{}))
		}
	}
	return err
}
