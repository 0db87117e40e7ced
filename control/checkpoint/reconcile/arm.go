package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
)

// coverage is what a Checkpoint would have if it was taken now.
type coverage struct {
	volumes   []checkpoint.Volume
	pvs       []*corev1.PersistentVolume // in the order of volumes
	uncovered []string
	awaiting  string // a claim whose files are yet to be restored
}

// arm says of new Checkpoints what they cover, and whether they could be taken. Obstacles are looked at again.
func (s *set) arm(ctx context.Context) error {
	for _, cp := range s.only((*checkpoint.Checkpoint).Pending) {
		if was := cp.Status; was.Phase != "" && (was.Phase != checkpoint.Armed || was.Message == "") {
			continue
		}
		c, obstacle := s.cover(ctx, cp)
		if obstacle == nil && !cp.Spec.Take {
			obstacle = s.foresee(ctx, cp, c)
		}
		if obstacle != nil {
			s.within(5 * time.Second)
		}
		err := s.write(ctx, cp, func(status *checkpoint.Status) {
			status.Phase, status.Message = checkpoint.Armed, words(obstacle)
			status.Volumes, status.Uncovered = c.volumes, c.uncovered
			if obstacle == nil && len(c.volumes) == 0 {
				status.Phase, status.Message = checkpoint.Skipped, noVolumes
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// foresee tells why a Checkpoint could not be taken now. A dry run finds a quota or a policy that refuses snapshots.
func (s *set) foresee(ctx context.Context, cp *checkpoint.Checkpoint, c coverage) error {
	if c.awaiting != "" {
		return fmt.Errorf("the files of claim %s are still in a backup: `rookery backup restore FILE --volumes`", c.awaiting)
	}
	if err := s.capturable(ctx, byPrimary(c)); err != nil || len(c.volumes) == 0 {
		return err
	}
	v := c.volumes[0]
	v.Snapshot = snapshotName(cp, v.Claim, "")
	_, err := s.Snapshots.SnapshotV1().VolumeSnapshots(cp.Namespace).
		Create(ctx, newSnapshot(cp, v), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if !apierrors.IsForbidden(err) { // the real one tells of anything else
		return nil
	}
	return fmt.Errorf("%w; allow more VolumeSnapshots, or delete earlier Checkpoints", err)
}

const noVolumes = "its workloads have no replicated volumes with data"

// cover finds the volumes of a Checkpoint. Those that have had no data yet are left out.
func (s *set) cover(ctx context.Context, cp *checkpoint.Checkpoint) (c coverage, err error) {
	claims, err := checkpoint.Claims(ctx, s.API, cp.Namespace, cp.Spec.Workloads)
	if err != nil {
		return c, err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(claims, cp.Spec.Claims)))) {
		switch pv, err := s.volumeOf(ctx, cp.Namespace, name); {
		case err != nil:
			return c, err
		case pv == nil:
		case volume.Kind(pv) != volume.KindReplicated:
			c.uncovered = append(c.uncovered, name)
		case pv.Annotations[volume.AwaitsAnnotation] != "" && !volume.AwaitsImport(pv):
			c.awaiting = alias.OfVolume(pv).In(cp.Namespace, name)
		case pv.Annotations[volume.MadeAnnotation] != "":
			c.volumes, c.pvs = append(c.volumes, checkpoint.Volume{Claim: name, Name: pv.Name}), append(c.pvs, pv)
		}
	}
	return c, s.undisturbed(ctx, cp.Namespace, c.volumes)
}

// undisturbed fails while one of the volumes is being restored: a snapshot would have the data that is about to go.
func (s *set) undisturbed(ctx context.Context, namespace string, volumes []checkpoint.Volume) error {
	all, err := s.Checkpoints.List(ctx, namespace)
	if err != nil {
		return fmt.Errorf("list Checkpoints: %w", err)
	}
	for _, other := range all {
		if (other.Status.Phase == checkpoint.Restoring || other.Undoing() && other.Asks()) && shareVolume(volumes, other.Affected()) {
			return fmt.Errorf("a volume is being restored from Checkpoint %s", other.Ref())
		}
	}
	return nil
}

// volumeOf is the volume that is bound to a claim, as both say; nil: there is none, or the claim is being deleted.
func (s *set) volumeOf(ctx context.Context, namespace, name string) (*corev1.PersistentVolume, error) {
	claim, err := s.API.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && (claim.Spec.VolumeName == "" || claim.DeletionTimestamp != nil) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read claim %s: %w", name, err)
	}
	pv, err := s.API.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && (pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID) {
		return nil, nil // a claim can name any volume, also that of another namespace
	} else if err != nil {
		return nil, fmt.Errorf("read the volume of claim %s: %w", name, err)
	}
	return pv, nil
}

// byPrimary returns the names that volumes have in the stores, by their peers.
func byPrimary(all ...coverage) map[string][]string {
	volumes := map[string][]string{}
	for _, c := range all {
		for _, pv := range c.pvs {
			volumes[volume.Home(pv)] = append(volumes[volume.Home(pv)], volume.Name(pv))
		}
	}
	return volumes
}

func (s *set) capturable(ctx context.Context, volumes map[string][]string) error {
	for _, peer := range slices.Sorted(maps.Keys(volumes)) {
		if !slices.Contains(s.Alive(), peer) {
			return fmt.Errorf("peer %s, which has volume %s, is unreachable: bring it back, or see `rookery status`",
				peer, volumes[peer][0])
		}
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		err := s.Peers.Capturable(ctx, peer, volumes[peer])
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}
