package reconcile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

var errNotReady = errors.New("has not become ready")

// snapshotName is another one for each capture, so that no VolumeSnapshot of an earlier attempt is taken for it.
func snapshotName(cp *checkpoint.Checkpoint, claim, capture string) string {
	name := cp.Name + "-" + claim
	sum := sha256.Sum256([]byte(name + "/" + capture))
	return fmt.Sprintf("%s-%x", strings.TrimRight(name[:min(len(name), 200)], ".-"), sum[:4])
}

// keepAll makes the VolumeSnapshots that members name, and says why one is not ready.
func (s *set) keepAll(ctx context.Context, members []*checkpoint.Checkpoint) (unready error) {
	for _, cp := range members {
		there, err := s.tidy(ctx, cp)
		if err != nil {
			return err
		}
		for _, v := range cp.Status.Volumes {
			snapshot := there[v.Snapshot]
			if snapshot == nil {
				all := s.Snapshots.SnapshotV1().VolumeSnapshots(cp.Namespace)
				if snapshot, err = all.Create(ctx, newSnapshot(cp, v), metav1.CreateOptions{}); err != nil {
					return fmt.Errorf("create VolumeSnapshot %s: %w", v.Snapshot, err)
				}
			}
			if status := snapshot.Status; status != nil && status.Error != nil && status.Error.Message != nil {
				unready = fmt.Errorf("the snapshot of claim %s: %s", s.shown(ctx, cp, v.Claim), *status.Error.Message)
			} else if !ready(snapshot) && unready == nil {
				unready = fmt.Errorf("the snapshot of claim %s %w", s.shown(ctx, cp, v.Claim), errNotReady)
			}
		}
	}
	return unready
}

// shown is how a message names a claim that a Checkpoint refers to.
func (s *set) shown(ctx context.Context, cp *checkpoint.Checkpoint, ref string) string {
	return lookup.Claim(ctx, s.API, cp.Namespace, ref)
}

func ready(v *snapshotv1.VolumeSnapshot) bool {
	return v.Status != nil && v.Status.ReadyToUse != nil && *v.Status.ReadyToUse &&
		v.Status.BoundVolumeSnapshotContentName != nil
}

// newSnapshot is owned by its Checkpoint: the garbage collector deletes it with that.
func newSnapshot(cp *checkpoint.Checkpoint, v checkpoint.Volume) *snapshotv1.VolumeSnapshot {
	return &snapshotv1.VolumeSnapshot{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: cp.Namespace, Name: v.Snapshot, Labels: map[string]string{checkpoint.Label: string(cp.UID)},
			Annotations: map[string]string{volume.CapturedAnnotation: v.ID},
			OwnerReferences: []metav1.OwnerReference{
				{APIVersion: checkpoint.APIVersion, Kind: checkpoint.Kind, Name: cp.Name, UID: cp.UID, Controller: new(true)},
			},
		},
		Spec: snapshotv1.VolumeSnapshotSpec{Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &v.Claim}},
	}
}

// tidy deletes the VolumeSnapshots of a Checkpoint's earlier attempts, and returns the others by name.
func (s *set) tidy(ctx context.Context, cp *checkpoint.Checkpoint) (map[string]*snapshotv1.VolumeSnapshot, error) {
	all := s.Snapshots.SnapshotV1().VolumeSnapshots(cp.Namespace)
	list, err := all.List(ctx, metav1.ListOptions{LabelSelector: checkpoint.Label + "=" + string(cp.UID)})
	if err != nil {
		return nil, fmt.Errorf("list VolumeSnapshots: %w", err)
	}
	there := map[string]*snapshotv1.VolumeSnapshot{}
	for i := range list.Items {
		snapshot := &list.Items[i]
		if slices.ContainsFunc(cp.Status.Volumes, func(v checkpoint.Volume) bool { return v.Snapshot == snapshot.Name }) {
			there[snapshot.Name] = snapshot
		} else if snapshot.DeletionTimestamp == nil && metav1.IsControlledBy(snapshot, cp) {
			if err := all.Delete(ctx, snapshot.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
				return nil, fmt.Errorf("delete VolumeSnapshot %s: %w", snapshot.Name, err)
			}
		}
	}
	return there, nil
}

// contentOf returns the record of a volume's snapshot. It is a [executor.Obstacle] if that is not the captured one any more.
func (s *set) contentOf(ctx context.Context, cp *checkpoint.Checkpoint, v checkpoint.Volume) (lifecycle.Record, error) {
	deleted := func() error {
		return executor.Gone("VolumeSnapshot %s/%s, with the data of claim %s, was deleted",
			cp.Namespace, v.Snapshot, s.shown(ctx, cp, v.Claim))
	}
	snapshot, err := s.Snapshots.SnapshotV1().VolumeSnapshots(cp.Namespace).Get(ctx, v.Snapshot, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return lifecycle.Record{}, deleted()
	} else if err != nil {
		return lifecycle.Record{}, fmt.Errorf("read VolumeSnapshot %s: %w", v.Snapshot, err)
	}
	if !ready(snapshot) || snapshot.DeletionTimestamp != nil && !slices.Contains(snapshot.Finalizers, protection) {
		return lifecycle.Record{}, deleted()
	}
	name := *snapshot.Status.BoundVolumeSnapshotContentName
	content, err := s.Snapshots.SnapshotV1().VolumeSnapshotContents().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return lifecycle.Record{}, deleted()
	} else if err != nil {
		return lifecycle.Record{}, fmt.Errorf("read VolumeSnapshotContent %s: %w", name, err)
	}
	r, ours := volume.RecordOfContent(content)
	if !ours || !r.Made || r.Ending || r.Source.Snapshot != v.ID || r.Epoch().From.Snapshot != v.ID ||
		content.Spec.VolumeSnapshotRef.UID != snapshot.UID {
		return r, deleted()
	}
	return r, nil
}

// protection is the finalizer of a Checkpoint that is being restored, and of its VolumeSnapshots.
const protection = volume.RestoringFinalizer

// protect makes sure that no data of a Checkpoint is deleted when only some of its volumes are back.
func (s *set) protect(ctx context.Context, cp *checkpoint.Checkpoint, volumes []checkpoint.Volume) error {
	if err := s.finalize(ctx, cp, true); err != nil {
		return err
	}
	return s.finalizeSnapshots(ctx, cp.Namespace, volumes, true)
}

func (s *set) unprotect(ctx context.Context, cp *checkpoint.Checkpoint) error {
	if !slices.Contains(cp.Finalizers, protection) {
		return nil
	}
	if err := s.finalizeSnapshots(ctx, cp.Namespace, cp.Status.Volumes, false); err != nil {
		return err
	}
	return s.finalize(ctx, cp, false)
}

func (s *set) finalize(ctx context.Context, cp *checkpoint.Checkpoint, protected bool) error {
	next := *cp
	if !setProtection(&next.ObjectMeta, protected) {
		return nil
	}
	written, err := s.Checkpoints.Update(ctx, &next)
	if err != nil {
		return fmt.Errorf("write the finalizers of Checkpoint %s: %w", cp.Ref(), err)
	}
	*cp = *written
	return nil
}

func (s *set) finalizeSnapshots(ctx context.Context, namespace string, volumes []checkpoint.Volume, protected bool) error {
	all := s.Snapshots.SnapshotV1().VolumeSnapshots(namespace)
	for _, v := range volumes {
		snapshot, err := all.Get(ctx, v.Snapshot, metav1.GetOptions{})
		if err == nil && setProtection(&snapshot.ObjectMeta, protected) {
			_, err = all.Update(ctx, snapshot, metav1.UpdateOptions{}) // the API refuses it for one that is being deleted
		}
		if err != nil && (protected || !apierrors.IsNotFound(err)) {
			return fmt.Errorf("write the finalizers of VolumeSnapshot %s: %w", v.Snapshot, err)
		}
	}
	return nil
}

// setProtection tells whether it has changed something.
func setProtection(meta *metav1.ObjectMeta, protected bool) bool {
	if slices.Contains(meta.Finalizers, protection) == protected {
		return false
	}
	meta.Finalizers = slices.DeleteFunc(slices.Clone(meta.Finalizers), func(f string) bool { return f == protection })
	if protected {
		meta.Finalizers = append(meta.Finalizers, protection)
	}
	return true
}
