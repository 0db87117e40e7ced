package folders

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// pointsPatience is for this peer to delete its data of restore points. A move does not depend on that.
const pointsPatience = 30 * time.Second

// noteSnapshots records the claim's snapshots that are the user's, and returns the names of the automatic ones.
func (w *worker) noteSnapshots(ctx context.Context) (automatic []string, _ error) {
	r := w.record
	all, err := w.cfg.Snapshots.SnapshotV1().VolumeSnapshots(r.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list its snapshots: %w", err)
	}
	r.UserSnapshots = nil
	for _, s := range all.Items {
		switch {
		case ptr.Deref(s.Spec.Source.PersistentVolumeClaimName, "") != r.Claim:
		case s.Labels[folder.RecentLabel] == string(r.UID), s.Labels[folder.SnapshotLabel] == string(r.UID):
			automatic = append(automatic, s.Name)
		case s.DeletionTimestamp == nil:
			r.UserSnapshots = append(r.UserSnapshots, s.Name)
		}
	}
	return automatic, r.save()
}

// deletePoints deletes the claim's automatic restore points, and waits a while for their data to leave the pool.
func (w *worker) deletePoints(ctx context.Context, pool *pools.Withdrawal) error {
	automatic, err := w.noteSnapshots(ctx)
	for _, name := range automatic {
		failed := w.cfg.Snapshots.SnapshotV1().VolumeSnapshots(w.record.Namespace).Delete(ctx, name, metav1.DeleteOptions{})
		if !apierrors.IsNotFound(failed) {
			err = errors.Join(err, failed)
		}
	}
	for until := time.Now().Add(pointsPatience); err == nil && time.Now().Before(until) && backoff.Sleep(ctx, time.Second/4); {
		var points []pools.Holder
		if points, _, err = w.record.holders(pool); len(points) == 0 {
			break
		}
	}
	return err
}

// holders are what else a pool has of the folder's volume: automatic restore points, and what only the user may delete.
func (r *record) holders(pool *pools.Withdrawal) (points, users []pools.Holder, _ error) {
	all, err := pool.Holders()
	automatic := regexp.MustCompile(`^` + regexp.QuoteMeta(r.Claim) + `-(\d{8}-\d{6}|before-up-\w{5})$`)
	for _, h := range all {
		switch name, ours := strings.CutPrefix(h.Snapshot, r.Namespace+"/"); {
		case h.Kept != "", ours && slices.Contains(r.UserSnapshots, name):
			users = append(users, h)
		case ours && automatic.MatchString(name):
			points = append(points, h)
		}
	}
	return points, users, err
}

// deleting are the commands that delete holders.
func deleting(holders []pools.Holder) string {
	var commands []string
	for _, h := range holders {
		if namespace, name, is := strings.Cut(h.Snapshot, "/"); is {
			commands = append(commands, fmt.Sprintf("`rookery -n %s delete volumesnapshot %s`", namespace, name))
		} else {
			commands = append(commands, fmt.Sprintf("`rookery volumes discard %s`", h.Kept))
		}
	}
	return strings.Join(commands, ", ")
}
