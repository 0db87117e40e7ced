package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// fillAwaiting has write fill a volume that awaits its files here. Until all are on the disk, the API says
// that it does: a part that a lost machine or program has left is deleted when it is tried again.
func (v *Volumes) fillAwaiting(ctx context.Context, pv *v1.PersistentVolume, write func(dir string) error) error {
	store, err := v.Store(pv)
	if err != nil {
		return err
	}
	size, err := v.roomToFill(ctx, pv)
	if err != nil {
		return err
	}
	if err := store.Create(ctx, volume.Name(pv), size); err != nil {
		return err
	}
	path, err := store.Path(volume.Name(pv))
	if err != nil {
		return err
	}
	there, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	begun := pv.Annotations[volume.AwaitsAnnotation] != volume.AwaitsFiles || slices.Contains(volume.Abandoned(pv), v.cfg.Self)
	if len(there) > 0 && !begun {
		return fmt.Errorf("there are files in %s already, which are not from the backup: "+
			"to keep them, `rookery annotate pv %s %s-`; else delete them", path, pv.Name, volume.AwaitsAnnotation)
	}
	// This fails if the volume has been filled since it was read.
	pv, err = v.changeAwaiting(ctx, pv, func(now *v1.PersistentVolume) { volume.Filling(now, time.Now()) })
	if err != nil {
		return err
	}
	if err := empty(path); err != nil {
		return err
	}
	if err := write(path); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
		defer cancel()
		if removed := store.Remove(ctx, volume.Name(pv)); removed != nil {
			return errors.Join(err, removed)
		}
		_, undone := v.changeAwaiting(ctx, pv, func(now *v1.PersistentVolume) {
			now.Annotations[volume.AwaitsAnnotation] = volume.AwaitsFiles
		})
		return errors.Join(err, undone)
	}
	if pv, err = v.changeAwaiting(ctx, pv, volume.Filled); err == nil {
		v.cfg.Agent.VolumeChanged(pv)
	}
	return err
}

// unpack makes files of a whole archive in an empty directory, which is empty again after an error.
func unpack(ctx context.Context, r io.Reader, dir string) error {
	err := explainQuota(archive.Read(ctx, r, dir))
	if err == nil {
		_, err = io.Copy(io.Discard, r) // checksums may be behind the archive's end
	}
	if err != nil {
		return errors.Join(err, empty(dir))
	}
	return nil
}

func empty(dir string) error {
	there, err := os.ReadDir(dir)
	for _, e := range there {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// roomToFill is the size of a volume that awaits its files, or that of its claim if that was raised because they did
// not fit. The PersistentVolume follows once it is filled.
func (v *Volumes) roomToFill(ctx context.Context, pv *v1.PersistentVolume) (int64, error) {
	ref := pv.Spec.ClaimRef
	if ref == nil {
		return volume.Size(pv), nil
	}
	claim, err := v.cfg.Client.CoreV1().PersistentVolumeClaims(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return volume.Size(pv), nil
	}
	if err != nil {
		return 0, fmt.Errorf("read claim %s: %w", claimOf(pv), err)
	}
	if volume.Unlimited(claim) {
		return 0, nil
	}
	return max(volume.Size(pv), claim.Spec.Resources.Requests.Storage().Value()), nil
}

// undoTime is how long it may take to delete what a fill that failed has left.
const undoTime = time.Minute

// changeAwaiting changes a volume that is being filled here, unless somebody else has begun to since pv was written.
func (v *Volumes) changeAwaiting(ctx context.Context, pv *v1.PersistentVolume,
	change func(*v1.PersistentVolume)) (now *v1.PersistentVolume, err error) {
	all := v.cfg.Client.CoreV1().PersistentVolumes()
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		if now, err = all.Get(ctx, pv.Name, metav1.GetOptions{}); err != nil {
			return err
		}
		if now.Annotations[volume.AwaitsAnnotation] != pv.Annotations[volume.AwaitsAnnotation] ||
			volume.Home(now) != v.cfg.Self {
			return errors.New("the volume was reassigned meanwhile: try again")
		}
		change(now)
		now, err = all.Update(ctx, now, metav1.UpdateOptions{})
		return err
	})
	return now, err
}
