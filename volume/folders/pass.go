package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// pass gathers the [facts] of a folder, takes the steps that [decide] returns, and answers the claim's request.
type pass struct {
	*worker
	claim             *v1.PersistentVolumeClaim // nil: it is gone
	claimPod, pathPod string                    // see [Manager.users]
	facts             facts
}

// reconcile makes one pass. unmounted is why the folder does not show its volume, which a change of phase makes void.
func (w *worker) reconcile(ctx context.Context, unmounted error) error {
	r := w.record
	p := &pass{worker: w, facts: facts{began: r.Phase}}
	cached, _, _ := w.claims.GetStore().GetByKey(r.Namespace + "/" + r.Claim) // a cache has no errors
	if p.claim, _ = cached.(*v1.PersistentVolumeClaim); p.claim != nil && folder.RequestOf(p.claim) != w.request {
		w.request, w.attempts, w.failures = folder.RequestOf(p.claim), 0, 0
	}
	if p.observe(); p.next() == stepConfirm {
		if err := p.confirm(ctx); err != nil {
			return err
		}
	}
	err := p.advance(ctx)
	if err == nil && p.next() == stepLock {
		err = p.awaitMoves()
	}
	if w.submitted = err == nil && p.next() == stepLock; w.submitted {
		err = p.submit(ctx)
	}
	if err != nil {
		return p.answer(ctx, "", err)
	} else if r.Phase != p.facts.began {
		unmounted = nil
	}
	return p.finish(ctx, p.next(), unmounted)
}

// advance takes steps until one needs the lock or ends the pass.
func (p *pass) advance(ctx context.Context) error {
	for {
		switch next := p.next(); next {
		case stepAdopt:
			p.record.forgetBase()
			p.record.UID, p.facts.claim.replaced = p.claim.UID, false
		case stepImport, stepCover, stepExport, stepUncover, stepAttachFile, stepReleaseFile:
			if err := p.changePhase(ctx, next); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// submit advances within an operation, so that no move or restore changes the volume meanwhile.
func (p *pass) submit(ctx context.Context) error {
	verb, claim := "Release", p.record.Namespace+"/"+p.record.Claim
	if p.facts.goal() == covered {
		verb = "Attach"
	}
	shown := claim
	if p.claim != nil {
		shown = alias.Name(p.claim)
	}
	op := operation.New(operation.Folder, fmt.Sprintf("%s the folder of %s on %s", verb, shown, p.cfg.Self), nil, claim)
	op.Irrevocable = "its project would ask for it again"
	return p.cfg.Operations.Do(ctx, p.cfg.Log, op, executor.Plan{
		Lock: func(ctx context.Context, _ *executor.Run) error {
			p.facts.locked = true
			return p.confirm(ctx)
		},
		CopyAhead: func(ctx context.Context, _ *executor.Run) error {
			if p.next() != stepImport {
				return nil
			}
			return p.changePhase(ctx, stepImport)
		},
		Commit: func(ctx context.Context, _ *executor.Run) error { return p.advance(ctx) },
	})
}

func (p *pass) next() step {
	p.facts.note(p.record)
	return decide(p.facts)
}

// note updates the facts that a record has.
func (f *facts) note(r *record) {
	f.phase, f.file, f.unsent, f.moved = r.Phase, r.File, r.Fresh || r.Importing, r.Move == moved
	f.wasCovered = f.wasCovered || r.Phase == covered
}

// observe updates the other facts.
func (p *pass) observe() {
	f, claim := &p.facts, p.claim
	f.gaveUp, f.claimInUse, f.pathInUse = p.attempts >= p.tries(), p.claimPod != "", p.pathPod != ""
	if claim == nil {
		f.claim = claimFacts{gone: true}
		return
	}
	request, status := folder.RequestOf(claim), folder.StatusOf(claim)
	f.claim = claimFacts{
		deleting: claim.DeletionTimestamp != nil, replaced: claim.UID != p.record.UID,
		foreign: p.isForeign(claim), lent: p.isLent(claim), unanswered: status.Answers != request,
	}
	refused := status.Answers == request && status.HeldBy != "" && !strings.HasPrefix(status.HeldBy, claim.Namespace+"/")
	if p.stoppedBy = ""; status.Answers == request && status.Stopped {
		p.stoppedBy = status.Error
	}
	if request != "" && !refused && p.stoppedBy == "" {
		f.claim.wants = request.Wants()
	}
}

func (p *pass) confirm(ctx context.Context) error {
	claim, err := p.current(ctx, p.record.Namespace, p.record.Claim)
	if err == nil {
		p.claimPod, p.pathPod, err = p.users(ctx, p.record)
	}
	if err == nil {
		p.claim, p.facts.confirmed = claim, true
		p.observe()
	}
	return err
}

// finish takes a step that ends the pass.
func (p *pass) finish(ctx context.Context, last step, failed error) error {
	r, heldBy := p.record, ""
	sync := func(pair filesync.Pair) error { return p.followFile(ctx, p.claim, pair) }
	switch last {
	case stepAwaitClaim:
		return errNoClaim
	case stepEndVolume:
		return p.endVolume(ctx)
	case stepRetire:
		if err := p.retire(ctx, p.claim); err != nil {
			return err
		}
		r.Retired, p.waiting = true, false
		return cmp.Or(r.save(), p.unstage())
	case stepForget:
		if failed == nil {
			return p.end(ctx, p.claim)
		}
	case stepRefuse:
		failed = fmt.Errorf("the pod %s has it mounted, and would keep using old files: stop that first", p.pathPod)
	case stepHold:
		if heldBy, failed = cmp.Or(p.pathPod, p.claimPod), nil; r.File && hasCover(r) {
			failed = p.withPair(sync)
		}
	case stepSync:
		failed = cmp.Or(p.withPair(sync), failed)
	}
	return p.answer(ctx, heldBy, failed)
}

// answer tells the claim how its request has ended. A failure is told only after some attempts, and to wait for
// a lock is none.
func (p *pass) answer(ctx context.Context, heldBy string, failed error) error {
	if failed != nil && !isBusy(failed) && !p.isJustAfterMove() {
		p.attempts++
	}
	if p.waiting = p.facts.isFinal(); p.waiting {
		return failed
	}
	request := folder.RequestOf(p.claim)
	return errors.Join(failed, p.expire(ctx), p.endLoans(ctx, p.claim), p.publish(ctx, p.claim, func(s *folder.Status) {
		switch {
		case isBusy(failed):
			s.Waiting = failed.Error()
		case s.Answers == request && s.Stopped:
		case failed == nil && s.Answers == request:
			s.Error = ""
		case failed == nil:
			s.Answers, s.Error, s.HeldBy, s.Stopped = request, "", heldBy, false
		case lacksRoom(failed), s.Answers != request && p.attempts >= p.tries() && ctx.Err() == nil:
			s.Answers, s.Error, s.HeldBy, s.Stopped = request, failed.Error(), "", lacksRoom(failed)
		}
	}))
}

func isBusy(err error) bool {
	return errors.As(err, new(*operation.Busy)) || errors.As(err, new(otherMove))
}
