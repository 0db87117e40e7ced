package recent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// hasChanged tells whether this peer has data of a claim that is to get a point.
func (k *keeper) hasChanged(h *history) bool {
	if h.volume == "" || !h.ended.IsZero() || folder.StatusOf(h.claim).Moving {
		return false
	}
	head := k.Copier.Head(h.volume)
	return head != h.newest().snapshot && head != "" || h.isNew()
}

// isNew tells a claim that has had no point. Its head may be from before its files.
func (h *history) isNew() bool { return len(h.points) == 0 && h.tried.IsZero() }

// mayRetry is false for a while after a capture has failed.
func (h *history) mayRetry(now time.Time) bool {
	return now.Sub(h.failed) > patience || h.isNew() && now.Sub(h.failed) >= least
}

// room is that of the pool which has some data.
func (k *keeper) room(name string) (bytes int64, err error) {
	pool := k.Pools.Of(name)
	bytes, known := k.rooms[pool]
	if !known {
		if bytes, err = k.Pools.Room(name); err == nil {
			k.rooms[pool] = bytes
		}
	}
	return bytes, err
}

// take gives claims points of one moment. That is what a round of replication does anyway.
func (k *keeper) take(ctx context.Context, all []*history, now time.Time) (failed error) {
	var names []string
	for _, h := range all {
		if room, err := k.room(h.volume); err != nil {
			return err
		} else if room >= floor {
			names = append(names, h.volume)
		} else {
			h.tried = now
			k.warn(h, "No restore point is taken, because %s has under 1 GiB left for volumes: free space there", k.Self)
		}
	}
	if len(names) == 0 {
		return nil
	}
	ids, err := k.Copier.Capture(ctx, map[string][]string{k.Self: names})
	if err != nil {
		for _, h := range all {
			h.failed = now
		}
		return fmt.Errorf("take those of project %s: %w", all[0].claim.Namespace, err)
	}
	k.listed = ""
	for _, h := range all {
		claim, id := h.claim, ids[h.volume]
		if h.tried = now; id == "" || id == h.newest().snapshot {
			continue
		}
		_, err := k.Snapshots.SnapshotV1().VolumeSnapshots(claim.Namespace).Create(ctx, &snapshotv1.VolumeSnapshot{
			ObjectMeta: metav1.ObjectMeta{
				Name:            fmt.Sprintf("%.200s-%s", claim.Name, now.UTC().Format("20060102-150405")),
				Labels:          map[string]string{folder.RecentLabel: string(claim.UID)},
				Annotations:     map[string]string{volume.CapturedAnnotation: id},
				OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: claim.Name, UID: claim.UID}},
			},
			Spec: snapshotv1.VolumeSnapshotSpec{Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &claim.Name}},
		}, metav1.CreateOptions{})
		if failed = errors.Join(failed, err); err != nil {
			k.warn(h, "No restore point is taken: %v", err)
		}
	}
	return failed
}

// prune deletes the points of a claim that are over, and those that the last holder has given up.
func (k *keeper) prune(ctx context.Context, h *history, now time.Time) (failed error) {
	over := expired(h.points, h.ended, now)
	if text, own := k.schedule(h.claim); own && text == "" {
		over = h.points
	}
	for _, p := range h.points {
		if h.volume != "" && slices.Contains(over, p) || k.isLost(ctx, p) {
			failed = errors.Join(failed, k.delete(ctx, h, p))
		}
	}
	return failed
}

// current returns a point as the API has it now; nil: it is gone, or somebody has removed its label to keep it.
func (k *keeper) current(ctx context.Context, h *history, p point) (*snapshotv1.VolumeSnapshot, error) {
	s, err := k.Snapshots.SnapshotV1().VolumeSnapshots(h.claim.Namespace).Get(ctx, p.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && s.Labels[folder.RecentLabel] == "" {
		k.listed = ""
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read %s/%s: %w", h.claim.Namespace, p.name, err)
	}
	return s, nil
}

func (k *keeper) delete(ctx context.Context, h *history, p point) error {
	s, err := k.current(ctx, h, p)
	if s == nil {
		return err
	}
	k.listed = ""
	unchanged := metav1.NewRVDeletionPrecondition(s.ResourceVersion)
	err = k.Snapshots.SnapshotV1().VolumeSnapshots(s.Namespace).Delete(ctx, s.Name, *unchanged)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete %s/%s: %w", s.Namespace, s.Name, err)
	}
	return nil
}

func (k *keeper) warn(h *history, format string, args ...any) {
	k.Events.Eventf(h.claim, v1.EventTypeWarning, "NoSnapshots", format, args...)
}
