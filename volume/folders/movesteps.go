package folders

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

var errMoved = errors.New("its files were moved out of its volume for lack of room, and are all in the folder: " +
	"run `rookery compose down`, and then `up -d`")

// withMover calls do with the folder's mover.
func (w *worker) withMover(do func(mover) error) error {
	pool, err := w.cfg.Withdrawal(w.record.VolumeName)
	if err != nil {
		return err
	}
	dropPoints := func(ctx context.Context) error { return w.deletePoints(ctx, pool) }
	advanced := func() { w.failures = 0; w.report(nil) }
	return w.directory(func(d directory) error { return do(mover{d, pool, dropPoints, advanced}) })
}

// beginMove is [stepExport] for a folder whose copy does not fit. It fails with [noRoom] if a move does not help.
func (p *pass) beginMove(ctx context.Context, short noRoom) error {
	r := p.record
	if pv, err := p.volumeOf(ctx, p.claim); err != nil {
		return err
	} else if pv == nil || volume.Kind(pv) != volume.KindReplicated {
		return short
	} else if volume.Home(pv) != p.cfg.Self {
		return short.or(moveHere)
	}
	return p.withMover(func(m mover) error {
		if err := p.checkMove(ctx, m, short); err != nil {
			return err
		}
		if err := errors.Join(m.volume.seal(), p.unstage()); err != nil {
			return err
		}
		if err := p.awaitCopies(ctx, p.claim.Spec.VolumeName); err != nil { // one of them may take over
			return err
		}
		return m.begin(ctx, func(withdraw func() error) error {
			if err := p.announceMove(ctx); err != nil {
				return err
			}
			return p.cfg.Withdraw(ctx, r.VolumeName, withdraw)
		})
	})
}

func (p *pass) checkMove(ctx context.Context, m mover, short noRoom) error {
	if err := m.check(short); err != nil {
		return err
	}
	if _, err := p.noteSnapshots(ctx); err != nil {
		return err
	}
	_, users, err := p.record.holders(m.pool)
	if err == nil && len(users) > 0 {
		return short.or("; or delete the snapshots and kept data of its volume, so that its files can be moved: " + deleting(users))
	}
	return err
}

// announceMove has the claim and the peer's status tell of a move, which may take hours.
func (p *pass) announceMove(ctx context.Context) error {
	p.report(nil)
	return p.publish(ctx, p.claim, nil)
}

// resumeMove goes on with a move after an error or a restart. It needs no lock: the files are no volume any more.
func (w *worker) resumeMove(ctx context.Context) error {
	w.prepareBoot()
	return w.withMover(func(m mover) error { return m.resume(ctx) })
}

// tellStalled answers the claim's request with the error of a move that has failed again.
func (w *worker) tellStalled(ctx context.Context, failed error) error {
	claim, err := w.current(ctx, w.record.Namespace, w.record.Claim)
	if claim == nil || failed == nil || w.failures < tries || ctx.Err() != nil {
		return err
	}
	return w.publish(ctx, claim, func(s *folder.Status) {
		s.Answers, s.Error, s.HeldBy, s.Stopped = folder.RequestOf(claim), failed.Error(), "", false
	})
}

// otherMove is that a folder waits for another one of its project, whose missing volume makes their group unavailable.
type otherMove struct{ path string }

func (e otherMove) Error() string {
	return "the files of " + e.path + " are moved out of its volume first"
}

func (p *pass) awaitMoves() error {
	for _, other := range p.all() {
		if seen := other.seen.Load(); other != p.worker && seen.Namespace == p.record.Namespace && seen.move != "" && seen.err == nil {
			return otherMove{seen.Path}
		}
	}
	return nil
}

// regrouping is how long the other volumes of a group may still fail after a move: their mounts connect again.
const regrouping = 30 * time.Second

func (m *Manager) isJustAfterMove() bool {
	last := m.lastMove.Load()
	return last != nil && time.Since(*last) < regrouping
}

// endVolume is [stepEndVolume]. The deletion of the claim ends the folder's record, and the command that waits.
func (p *pass) endVolume(ctx context.Context) error {
	claim := p.facts.claim
	switch exists, err := p.volumeExists(ctx); {
	case err != nil:
		return p.answer(ctx, "", err)
	case exists:
		return p.keepVolume(ctx)
	case claim.wants == folder.Attached || claim.lent:
		return p.answer(ctx, "", errMoved)
	case p.facts.claimInUse: // a pod that waits for it
		p.waiting = true
		return nil
	}
	p.lastMove.Store(new(time.Now()))
	err := p.cfg.Client.CoreV1().PersistentVolumeClaims(p.claim.Namespace).Delete(ctx, p.claim.Name,
		*metav1.NewRVDeletionPrecondition(p.claim.ResourceVersion))
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// volumeExists tells whether the claim has data again: a copy has taken over, or it was restored.
func (p *pass) volumeExists(ctx context.Context) (bool, error) {
	pv, err := p.volumeOf(ctx, p.claim)
	if err != nil || pv == nil {
		return false, err
	} else if volume.Home(pv) != p.cfg.Self || volume.RecordOf(pv, p.claim).Restore.Name != "" {
		return true, nil
	}
	head, err := p.cfg.Head(ctx, p.record.VolumeName)
	return head != "", err
}

// keepVolume has the folder go on as after any release.
func (p *pass) keepVolume(ctx context.Context) error {
	p.lastMove.Store(new(time.Now()))
	if err := p.record.reach(""); err != nil {
		return err
	}
	if p.next() == stepRest {
		return p.answer(ctx, "", nil)
	}
	signal(p.wake)
	return nil
}
