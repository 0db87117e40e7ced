package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// Outcome is what has happened to one volume group of a checkpoint since that was armed.
type Outcome struct {
	Checkpoint delivery.Checkpoint
	// Claims are those of the group. Like Deleted, they are named for a person.
	Claims []string
	// Taken is false if there is no snapshot, and At is its time. Pods of the new version wait while it is Due, and
	// if it could not be taken, for which Blocked is the reason.
	Due     bool
	Taken   bool
	At      metav1.Time
	Blocked string
	// Started is true if a container of the new version has run, Served if a pod of it has served, and OldServes if
	// another pod has, so that the data may have acknowledged writes that the snapshot lacks.
	Started, Served, OldServes bool
	// Serving names the workload because of which OldServes is true, and Other a pod that is not the Source's.
	Serving, Other string
	// Pending is true while the new version has yet to prove itself, and Probation while it is ready meanwhile.
	Pending, Probation bool
	// Unknown is true if the pods were not watched all the time, and Restored if the group has gone back:
	// Earlier if that was not by the restore which is under way.
	Unknown, Restored, Earlier bool
	// Deleted are the claims that the update has deleted before the snapshot.
	Deleted []string
}

// stays says why the group does not go back unattended; "": it does, once the new version has run on it.
func (o Outcome) stays(policy delivery.UndoPolicy) string {
	g := checkpoint.VolumeGroup{Serving: o.Serving, Pending: o.Pending, Unknown: o.Unknown}
	g.Started, g.Served, g.OldServes, g.Other = o.Started, o.Served, o.OldServes, o.Other
	switch policy {
	case delivery.UndoVersion, delivery.UndoNever:
		return "the policy is " + string(policy)
	case delivery.UndoData:
		return g.Stays(checkpoint.IfFailed)
	}
	return g.Stays(checkpoint.IfUnserved)
}

// AtStake tells whether data would go back if the update failed, or may come to. Then nothing else may start on it.
func AtStake(source *delivery.Source, outcomes []Outcome) bool {
	return source.Status.Current != nil && slices.ContainsFunc(outcomes, func(o Outcome) bool {
		return (o.Due || o.Taken && (o.Started || o.Pending)) && o.stays(source.Spec.Undo) == ""
	})
}

// taken are the checkpoints with data that has not gone back.
func taken(outcomes []Outcome) (checkpoints []delivery.Checkpoint) {
	for _, o := range outcomes {
		if o.Taken && !o.Restored && !slices.Contains(checkpoints, o.Checkpoint) {
			checkpoints = append(checkpoints, o.Checkpoint)
		}
	}
	return checkpoints
}

// Snapshotted notes in a revision when its checkpoints were taken.
func Snapshotted(revision *delivery.Revision, outcomes []Outcome) {
	for _, o := range outcomes {
		if o.Taken {
			revision.Snapshotted = o.At
		}
	}
}

// RestoreCommand is the one that takes a claim back to a checkpoint, in backticks.
func RestoreCommand(c delivery.Checkpoint, claim string) string {
	return fmt.Sprintf("`rookery volumes restore checkpoint/%s --claim %s/%s`", c.Name, c.Namespace, claim)
}

// subject is as "The data in shop (claims a, b)", for groups of any namespaces.
func subject(groups ...Outcome) string {
	var parts []string
	for _, o := range groups {
		part := o.Checkpoint.Namespace
		if len(o.Claims) > 0 {
			part += " (claim " + strings.Join(o.Claims, " and ") + ")"
		}
		parts = append(parts, part)
	}
	return "The data in " + strings.Join(parts, ", ")
}

func stamp(t metav1.Time) string { return t.UTC().Format("2006-01-02 15:04:05 MST") }

// GiveUp ends an update that has failed: it is undone if the policy allows that and there is a good revision.
func GiveUp(source *delivery.Source, reason string, outcomes []Outcome, now time.Time) {
	status, policy := &source.Status, source.Spec.Undo
	if status.Current == nil || policy == delivery.UndoNever {
		Enter(status, delivery.Failed, now)
		if status.Update.Waiting = shorten(reason); status.Current == nil && len(taken(outcomes)) > 0 {
			status.Update.Waiting += ". " + beforeTheSource
		}
		return
	}
	var back, left []Outcome
	for _, o := range outcomes {
		switch stays := o.stays(policy) != ""; {
		case o.Taken && o.Started && stays:
			left = slices.Insert(left, 0, o) // before those that the new version has reached only over the network
		case o.Taken && o.Started:
			back = append(back, o)
		case o.Taken && o.OldServes && slices.Contains(status.Update.Changed, o.Checkpoint.Namespace):
			left = append(left, o)
		}
	}
	notes := leftAlone(source, left)
	if !status.Update.Snapshotted.IsZero() && len(taken(outcomes)) == 0 {
		notes = append(notes, "The data was not taken back, because "+checkpointGone+".")
	}
	for _, o := range outcomes {
		for _, claim := range o.Deleted {
			notes = append(notes, fmt.Sprintf("The update has deleted the claim %s/%s, which is restored with its last "+
				"data; if it is empty, see `rookery volumes points`.", o.Checkpoint.Namespace, claim))
		}
	}
	reject(status, taken(back), now)
	status.Rejected.Checkpoints, status.Rejected.Crashed = taken(outcomes), status.Update.Crashed
	status.Rejected.Reason, status.Rejected.Data = shorten(reason), strings.Join(notes, " ")
}

const checkpointGone = "its checkpoint has expired or was deleted, or the site was restored from a backup, which has none"

// leftAlone says why groups have not gone back, how they can, and what that costs.
func leftAlone(source *delivery.Source, groups []Outcome) (notes []string) {
	const most = 3
	if len(groups) == 0 {
		return nil
	}
	for _, o := range groups[:min(most, len(groups))] {
		why := cmp.Or(o.stays(source.Spec.Undo), "the new version has not run on it")
		notes = append(notes, fmt.Sprintf("%s was not taken back, because %s.", subject(o), why))
	}
	if len(groups) > most {
		notes = append(notes, fmt.Sprintf("Neither was that of %d more volume groups.", len(groups)-most))
	}
	first, claim := groups[0], "NAME"
	if len(groups) == 1 && len(first.Claims) > 0 {
		claim = first.Claims[0]
	}
	return append(notes, fmt.Sprintf("Only if the update has damaged that data: %s takes one claim back, and "+
		"`rookery sync undo %s --with-data` all; either sets aside what was written since %s.",
		RestoreCommand(first.Checkpoint, claim), Ref(source), stamp(first.At)))
}

func reject(status *delivery.Status, restore []delivery.Checkpoint, now time.Time) {
	const remembered = 10
	var earlier []string
	if r := status.Rejected; r != nil {
		earlier = append([]string{r.Digest}, r.Earlier[:min(len(r.Earlier), remembered)]...)
	}
	status.Rejected = &delivery.Rejected{Revision: status.Update.Revision, At: metav1.NewTime(now), Earlier: earlier}
	goBack(status, restore, now)
}

func goBack(status *delivery.Status, restore []delivery.Checkpoint, now time.Time) {
	Clear(status, delivery.StepApply, delivery.StepUndo)
	if status.Update.Restore = restore; len(restore) > 0 {
		Enter(status, delivery.Restoring, now)
	} else {
		Enter(status, delivery.Reverting, now)
	}
}

// Restored records that data is back. The outcomes are those of Update.Restore afterwards, and kept the IDs of what
// it has replaced.
func Restored(status *delivery.Status, outcomes []Outcome, kept []string, now time.Time) {
	note := fmt.Sprintf("is back as it was at %s, before the update", stamp(status.Update.DataTime()))
	if len(kept) > 0 {
		note += ". What was written to it since is in `rookery volumes kept`: " + strings.Join(kept, ", ")
	}
	status.Rejected.Checkpoints = slices.DeleteFunc(slices.Clone(status.Rejected.Checkpoints), func(c delivery.Checkpoint) bool {
		return slices.Contains(status.Update.Restore, c) && !slices.Contains(taken(outcomes), c)
	})
	var back []Outcome
	for _, o := range outcomes {
		if o.Earlier {
			note += ". " + subject(o) + " was restored earlier, and keeps the writes made since"
		} else if o.Restored {
			back = append(back, o)
		}
	}
	afterRestore(status, back, note, now)
}

// NotRestored lets the version alone go back. Later is true if the data can still follow.
func NotRestored(source *delivery.Source, why error, later bool, now time.Time) {
	note := "could not be taken back: " + shorten(why.Error())
	if later {
		note += fmt.Sprintf(". `rookery sync undo %s --with-data` tries again", Ref(source))
	}
	afterRestore(&source.Status, nil, note, now)
	source.Status.Update.Restore = nil
}

// afterRestore notes something of groups, or without any of all that was to be restored.
func afterRestore(status *delivery.Status, groups []Outcome, note string, now time.Time) {
	if len(groups) == 0 {
		for _, c := range status.Update.Restore {
			groups = append(groups, Outcome{Checkpoint: c})
		}
	}
	note = fmt.Sprintf("%s %s. %s", subject(groups...), note, status.Rejected.Data)
	status.Rejected.Data = strings.TrimSpace(note)
	status.Update.Before = nil
	Clear(status, delivery.StepUndo)
	Enter(status, delivery.Reverting, now)
}

// Recovered ends an undo. Why is not empty if the good revision has not become healthy again.
func Recovered(status *delivery.Status, why string) {
	if status.Update = nil; why != "" && status.Rejected != nil {
		status.Rejected.ByHand = false // now it is a problem of the site
		status.Rejected.Reason += fmt.Sprintf(". After the undo, %s was %s", status.Current.Name, why)
	}
}
