package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// An order is an annotation of a PersistentVolume that its peers carry out and then remove (volume/lifecycle). All are
// written by compare-and-set.

// Retarget changes the peer that a volume is to move to; "" is none. A new target is refused while the volume is
// [volume.Busy] with anything else, and another's target is never removed.
//
// The same write lists the target as a copy, so [volume.CatchingUp] holds from then on until it has the data.
func (r *Run) Retarget(ctx context.Context, name, from, to string) error {
	if to == "" {
		return r.withdraw(ctx, name, volume.TargetAnnotation, func(now lifecycle.Record) bool { return now.Target == from })
	}
	_, err := claims.Annotate(ctx, r.plan.API, name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		if volume.Home(pv) == to {
			return nil, nil
		}
		changes := claims.Annotations{volume.TargetAnnotation: &to}
		if copies := volume.Copies(pv); !slices.Contains(copies, to) {
			changes[volume.CopiesAnnotation] = new(strings.Join(append(copies, to), ","))
		}
		if pv.Annotations[volume.TargetAnnotation] == to {
			return changes, volume.Restoring(pv)
		}
		return changes, volume.Busy(pv, from)
	})
	return err
}

// Promote orders a volume to go on from a peer's copy. It is refused during a restore.
func (r *Run) Promote(ctx context.Context, name, peer string) error {
	_, err := claims.Annotate(ctx, r.plan.API, name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		return claims.Annotations{volume.PromoteAnnotation: &peer}, volume.Restoring(pv)
	})
	return err
}

// WithdrawPromotion removes that order, if it names this peer.
func (r *Run) WithdrawPromotion(ctx context.Context, name, peer string) error {
	return r.withdraw(ctx, name, volume.PromoteAnnotation, func(now lifecycle.Record) bool { return now.Promote == peer })
}

// Restore orders a volume back to other data, unless the volume has changed since it was read. An order that names no
// peer reserves the volume: no further pod gets it, no peer carries the order out, and none deletes the data that it names.
func (r *Run) Restore(ctx context.Context, pv *v1.PersistentVolume, from lifecycle.Source, unattended bool) error {
	pv = pv.DeepCopy()
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, volume.RestoreAnnotation, volume.RestoreWord(from))
	if unattended {
		pv.Annotations[volume.UnattendedAnnotation] = from.Name
	} else if pv.Annotations[volume.UnattendedAnnotation] == from.Name {
		delete(pv.Annotations, volume.UnattendedAnnotation)
	}
	if _, err := r.plan.API.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("order the restore of volume %s: %w", pv.Name, err)
	}
	return nil
}

// WithdrawRestore removes that order, if it names this snapshot.
func (r *Run) WithdrawRestore(ctx context.Context, name, snapshot string) error {
	return r.withdraw(ctx, name, volume.RestoreAnnotation, func(now lifecycle.Record) bool {
		return now.Restore.Name != "" && now.Restore.Snapshot == snapshot
	})
}

func (r *Run) withdraw(ctx context.Context, name, key string, own func(lifecycle.Record) bool) error {
	_, err := claims.Annotate(ctx, r.plan.API, name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		if pv.Annotations[key] == "" || !own(volume.RecordOf(pv, nil)) {
			return nil, nil
		}
		return claims.Annotations{key: nil}, nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("withdraw the order of volume %s, as `rookery annotate pv %[1]s %s-` does: %w", name, key, err)
	}
	return nil
}
