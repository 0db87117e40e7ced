package reconcile

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// takeTime is how long an update waits for its Checkpoint. That covers a failover and the restart of a peer.
	takeTime = 2 * time.Minute
	// readyTime is how long captured snapshots may take to become VolumeSnapshots. Then their peer has lost them.
	readyTime = 40 * time.Second
	// refusedTime is that if there is an error, as from a quota. The application may be down meanwhile.
	refusedTime = 4 * time.Second
	// captures is how often snapshots are tried. Each time, pods may be frozen for some seconds.
	captures = 3
)

// attempts is how the taking of a set goes.
type attempts struct {
	of       string // the UID of a member
	began    time.Time
	captures int
	failure  error // the last one
}

// take brings the members that are still to be taken to Taken or Skipped, all together, if one of them is due.
func (s *set) take(ctx context.Context) error {
	pending := s.only((*checkpoint.Checkpoint).Pending)
	due := func(cp *checkpoint.Checkpoint) bool { return cp.Spec.Take || cp.Status.Phase == checkpoint.Taking }
	if !slices.ContainsFunc(pending, due) {
		s.taking = attempts{}
		return nil
	}
	if uid := string(pending[0].UID); s.taking.of != uid {
		s.taking = attempts{of: uid, began: time.Now()}
	}
	why := ""
	if !errors.Is(s.taking.failure, errNotReady) {
		why = words(s.taking.failure)
	}
	for _, cp := range pending {
		err := s.write(ctx, cp, func(status *checkpoint.Status) { status.Phase, status.Message = checkpoint.Taking, why })
		if err != nil {
			return err
		}
	}
	limited, cancel := context.WithDeadline(ctx, s.taking.began.Add(takeTime))
	defer cancel()
	err := s.attempt(limited, pending)
	if err == nil {
		return s.settle(ctx, pending)
	}
	if ctx.Err() != nil || apierrors.IsConflict(err) && limited.Err() == nil {
		return err
	}
	if limited.Err() == nil && !errors.Is(err, errTriedEnough) || s.taking.failure == nil {
		s.taking.failure = err
	}
	switch {
	case limited.Err() != nil || errors.Is(err, errTriedEnough):
		return s.skip(ctx, pending)
	case errors.Is(err, errNotReady):
		s.within(min(max(time.Since(s.taking.began)/20, 10*time.Millisecond), 50*time.Millisecond)) // most are ready soon
	default:
		s.within(2 * time.Second)
	}
	return nil
}

var errTriedEnough = errors.New("the snapshots have failed too often")

// attempt returns nil when all members have VolumeSnapshots of one capture that are ready.
func (s *set) attempt(ctx context.Context, pending []*checkpoint.Checkpoint) error {
	id := pending[0].Status.Capture
	if id != "" && !slices.ContainsFunc(pending, func(cp *checkpoint.Checkpoint) bool { return cp.Status.Capture != id }) {
		err := s.keepAll(ctx, pending)
		if err == nil || s.since("capture "+id) < readyTime &&
			(errors.Is(err, errNotReady) || s.since("refusal "+id) < refusedTime) {
			return err
		}
	}
	if err := s.capture(ctx, pending); err != nil {
		return err
	}
	return s.keepAll(ctx, pending)
}

// capture has the peers take snapshots, and writes their IDs into the members.
func (s *set) capture(ctx context.Context, pending []*checkpoint.Checkpoint) (err error) {
	covered := make([]coverage, len(pending))
	for i, cp := range pending {
		if covered[i], err = s.cover(ctx, cp); err != nil {
			return err
		}
	}
	volumes := byPrimary(covered...)
	if err := s.capturable(ctx, volumes); err != nil {
		return err
	}
	if s.taking.captures++; s.taking.captures > captures {
		return errTriedEnough
	}
	pods := make([][]*corev1.Pod, len(pending))
	for i, cp := range pending {
		if pods[i], err = s.Checkpoints.Pods(ctx, cp.Namespace); err != nil {
			return err
		}
	}
	ids, err := s.Peers.Capture(ctx, volumes)
	if err != nil {
		return err
	}
	id, now := rand.Text(), metav1.Now()
	for i, cp := range pending {
		c := covered[i]
		c.uncovered = append(c.uncovered, borrowedBy(cp, pods[i])...)
		for j := range c.volumes {
			v := &c.volumes[j]
			v.ID, v.Snapshot = ids[volume.Name(c.pvs[j])], snapshotName(cp, v.Claim, id)
			v.Epoch = new(volume.RecordOf(c.pvs[j], nil)).Epoch().Number
			if _, err := volume.ParseSnapshot(v.ID); err != nil {
				return fmt.Errorf("the snapshot of claim %s: %w", alias.ClaimOf(c.pvs[j], cp.Namespace), err)
			}
		}
		err := s.writeCaptured(ctx, cp, func(status *checkpoint.Status) {
			for _, v := range status.Volumes { // those of the arming
				if !slices.ContainsFunc(c.volumes, func(w checkpoint.Volume) bool { return w.Name == v.Name }) {
					status.Deleted = append(slices.Clip(status.Deleted), v.Claim)
				}
			}
			status.Capture, status.TakenAt, status.Volumes, status.Uncovered = id, now, c.volumes, c.uncovered
			taken := *cp
			taken.Status = *status
			status.Outcome = taken.Baseline(pods[i])
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeCaptured is write, also if others have written to a member during the capture. It must have been pending all
// the time: else its gates may have been lifted.
func (s *set) writeCaptured(ctx context.Context, cp *checkpoint.Checkpoint, change func(*checkpoint.Status)) error {
	for {
		err := s.write(ctx, cp, change)
		if !apierrors.IsConflict(err) {
			return err
		}
		now, unread := s.Checkpoints.Get(ctx, cp.Ref())
		if unread != nil || now.UID != cp.UID || now.ResourceVersion == cp.ResourceVersion || !now.Pending() {
			return errors.Join(err, unread)
		}
		*cp = *now
	}
}

// settle ends the taking. The members that a new leader finds still Taking have their snapshots, and follow.
func (s *set) settle(ctx context.Context, pending []*checkpoint.Checkpoint) error {
	for _, cp := range pending {
		err := s.write(ctx, cp, func(status *checkpoint.Status) {
			if status.Phase, status.Message = checkpoint.Taken, ""; len(status.Volumes) == 0 {
				status.Phase, status.Message = checkpoint.Skipped, noVolumes
			}
		})
		if err != nil {
			return err
		}
		if len(cp.Status.Volumes) == 0 {
			continue
		}
		message := "These claims are snapshotted: " + claimsOf(cp.Status.Volumes)
		if len(cp.Status.Uncovered) > 0 {
			message += ". Not covered, since they are not replicated or are another project's: " + strings.Join(cp.Status.Uncovered, ", ")
		}
		s.tell(cp, corev1.EventTypeNormal, "CheckpointTaken", message)
	}
	return nil
}

// skip gives the snapshots up. The update goes on without them, unless they are required.
func (s *set) skip(ctx context.Context, pending []*checkpoint.Checkpoint) error {
	why := words(s.taking.failure)
	for _, cp := range pending {
		volumes := slices.Clone(cp.Status.Volumes)
		for i := range volumes {
			volumes[i].Snapshot, volumes[i].ID = "", ""
		}
		err := s.write(ctx, cp, func(status *checkpoint.Status) {
			status.Phase, status.Message = checkpoint.Skipped, why
			status.Volumes, status.Capture, status.TakenAt = volumes, "", metav1.Time{}
			status.Outcome = checkpoint.Observed{Jobs: status.Outcome.Jobs}
		})
		if err != nil {
			return err
		}
		course := "goes on"
		if cp.Blocks() {
			course = "does not start"
		}
		s.tell(cp, corev1.EventTypeWarning, "CheckpointSkipped", "The update "+course+" without a checkpoint: "+why)
		if _, err := s.tidy(ctx, cp); err != nil {
			s.Log.Warn("snapshots stay until their Checkpoint expires", "checkpoint", cp.Ref().String(), "err", err)
		}
	}
	return nil
}
