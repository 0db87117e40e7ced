package reconcile

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

// abandonAfter is how long the deletion of a Checkpoint waits for its restore, which it leaves half done otherwise.
const abandonAfter = 2 * time.Minute

func undoOperation(cp *checkpoint.Checkpoint, id string, claims []string) operation.Operation {
	op := operation.For(operation.Undo, "Undo to Checkpoint "+cp.Ref().String(),
		operation.Request{Namespace: cp.Namespace, Name: cp.Name, ID: id})
	for _, claim := range claims {
		op.Claims = append(op.Claims, cp.Namespace+"/"+claim)
	}
	op.Urgent = unattended(cp)
	op.Irrevocable = "stopping halfway would leave versions and data mismatched. Wait for it, " +
		"and then restore the data that it replaced; if it is stuck, deleting the Checkpoint abandons it"
	return op
}

// submit makes sure that a member's accepted restore is an operation. It is none yet if it has no claims, or a leader
// of an earlier version has accepted it.
func (s *set) submit(ctx context.Context, cp *checkpoint.Checkpoint) error {
	if !cp.Holding() || cp.Status.Restore == nil {
		return nil
	}
	if s.Operations == nil {
		s.within(time.Second)
		return executor.Advance(ctx, undo{s, cp, cp.Status.Restore.ID}.plan())
	}
	var claims []string
	for _, v := range cp.Affected() {
		claims = append(claims, v.Claim)
	}
	return s.Operations.Begin(ctx, undoOperation(cp, cp.Status.Restore.ID, claims))
}

// Undo returns the plan of a Checkpoint's request for a restore, for the daemon. It mirrors its progress in the status.
func Undo(cfg Config, request operation.Request) executor.Plan {
	s := &set{reconciler: &reconciler{Config: cfg}, memory: &memory{first: map[string]time.Time{}}}
	cp := &checkpoint.Checkpoint{ObjectMeta: metav1.ObjectMeta{Namespace: request.Namespace, Name: request.Name}}
	return undo{s, cp, request.ID}.plan()
}

// undo is one run of a restore. Once accepted it only goes forwards: it waits for whatever it lacks, and no pod runs on
// a part of the volumes meanwhile.
type undo struct {
	*set
	cp *checkpoint.Checkpoint // as it was last read or written
	id string                 // of the request
}

func (u undo) plan() executor.Plan {
	return executor.Plan{
		API: u.API, HandlesCancel: true, Retries: true, Lock: u.awaitAnswer,
		StopPods: u.whileRestoring(u.quiesce), Commit: u.whileRestoring(u.goBack), Release: u.hold,
	}
}

// awaitAnswer reads the Checkpoint, and is done if the request was accepted.
func (u undo) awaitAnswer(ctx context.Context, run *executor.Run) error {
	now, err := u.Checkpoints.Get(ctx, u.cp.Ref())
	if apierrors.IsNotFound(err) && run.Step() != operation.Release {
		return executor.Gone("its Checkpoint was deleted meanwhile: `rookery -n %s events` says whether it was restored",
			u.cp.Namespace)
	} else if err != nil {
		return err
	}
	*u.cp = *now
	switch answer := now.Status.Restore; {
	case now.Asks() && now.Spec.Restore.ID == u.id:
		return executor.ErrPending
	case answer == nil || answer.ID != u.id:
		return operation.ErrCalledOff
	case answer.Refused != "":
		return executor.Gone("nothing was restored: %s", answer.Refused)
	}
	return nil
}

// whileRestoring returns a step that is skipped once the volumes are back.
func (u undo) whileRestoring(step executor.Step) executor.Step {
	return func(ctx context.Context, run *executor.Run) error {
		if err := u.awaitAnswer(ctx, run); err != nil || u.cp.Status.Phase != checkpoint.Restoring {
			return err
		}
		if u.cp.DeletionTimestamp != nil && u.since("deletion "+string(u.cp.UID)) > abandonAfter {
			return u.abandon(ctx, run)
		}
		return u.mirror(ctx, step(ctx, run))
	}
}

// mirror writes an obstacle into the status. An undo waits even for one that lasts.
func (u undo) mirror(ctx context.Context, err error) error {
	if !errors.As(err, new(*executor.Obstacle)) {
		return err
	}
	unwritten := u.write(ctx, u.cp, func(status *checkpoint.Status) { status.Message = err.Error() })
	return cmp.Or(unwritten, executor.NotNow("%v", err))
}

// quiesce stops the pods once no program has a file open in their live folders.
func (u undo) quiesce(ctx context.Context, run *executor.Run) error {
	targets, err := u.targets(ctx, u.cp)
	if err == nil {
		err = rewind.Vacate(ctx, run, targets)
	} else if errors.As(err, new(*executor.Obstacle)) { // goBack waits for that, with the failed version stopped
		err = nil
	}
	if err != nil {
		return err
	}
	return u.stopPods(ctx, run)
}

// goBack has the volumes go back, and holds them.
func (u undo) goBack(ctx context.Context, run *executor.Run) error {
	if err := u.stopPods(ctx, run); err != nil { // one may have slipped past the gate
		return err
	}
	kept, err := u.restoreVolumes(ctx, run)
	if err != nil {
		return err
	}
	answer := *u.cp.Status.Restore
	answer.Kept = kept
	err = u.write(ctx, u.cp, func(status *checkpoint.Status) {
		status.Phase, status.Message, status.Restore = checkpoint.Held, "", &answer
	})
	if err == nil {
		message := "These claims were restored to their state before the update: " + claimsOf(u.cp.Affected())
		if len(kept) > 0 {
			message += ". The replaced data is kept as " + strings.Join(kept, ", ") + ": `rookery volumes kept`"
		}
		u.tell(u.cp, corev1.EventTypeNormal, "Restored", message)
	}
	return err
}

// hold keeps the pods stopped until the request releases them, which it does when the versions are rolled back.
func (u undo) hold(ctx context.Context, run *executor.Run, failure error) error {
	if failure != nil {
		return failure
	} else if err := u.awaitAnswer(ctx, run); apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	if cp := u.cp; cp.Status.Phase == checkpoint.Held {
		if err := u.stopPods(ctx, run); err != nil {
			return u.mirror(ctx, err)
		}
		err := u.write(ctx, cp, func(status *checkpoint.Status) {
			if status.Message = ""; cp.Spec.Restore != nil && cp.Spec.Restore.Release {
				status.Phase = checkpoint.Released
			}
		})
		if err != nil || cp.Holding() {
			return cmp.Or(err, executor.NotNow("the versions are not rolled back yet"))
		}
	}
	run.Say("The data is back, and the pods start.")
	if kept := u.cp.Status.Restore.Kept; len(kept) > 0 {
		run.Say("What was replaced is the restore point kept/%s.", strings.Join(kept, ",kept/"))
	}
	return nil
}

// restoreVolumes orders the volumes back. Each is an obstacle until its primary has the snapshot in its place.
func (u undo) restoreVolumes(ctx context.Context, run *executor.Run) (kept []string, err error) {
	targets, err := u.targets(ctx, u.cp)
	if err != nil {
		return nil, err
	}
	if err := u.volumes().Advance(ctx, run, targets); err != nil {
		pods, unlisted := u.volumes().Blocking(ctx, targets) // they keep their own data
		return nil, cmp.Or(unlisted, stop(ctx, run, pods), err)
	}
	kept, err = u.volumes().Replaced(ctx, targets)
	if err != nil && u.since("kept "+string(u.cp.UID)) >= rewind.KeptTime {
		u.Log.Warn("replaced data is kept, under an ID that is not known", "err", err)
		return kept, nil
	}
	return kept, err
}

// abandon withdraws the orders of a Checkpoint that is being deleted, and lets it go.
func (u undo) abandon(ctx context.Context, run *executor.Run) error {
	for _, v := range u.cp.Affected() {
		if err := run.WithdrawRestore(ctx, v.Name, v.ID); err != nil {
			return err
		}
	}
	u.tell(u.cp, corev1.EventTypeWarning, "RestoreAbandoned", "The Checkpoint was deleted during its restore ("+u.cp.Status.Message+
		"). Some claims may be restored and others not: `rookery volumes kept` lists what was replaced")
	return cmp.Or(u.unprotect(ctx, u.cp), executor.Gone("its Checkpoint was deleted, so it was abandoned"))
}
