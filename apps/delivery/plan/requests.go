package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// byHand is the reason of an undo on request.
const byHand = "undone on request"

// beforeTheSource is the way back from a first revision that has taken over running workloads.
const beforeTheSource = "For the version and the data from before this source, run `rookery sync remove`, " +
	"and then `rookery rollout undo --with-data` for the workload"

// Undoable is what an undo by hand would do: go from one revision back to another, and restore these of From's
// checkpoints. If the site is at To already, only the data goes back.
type Undoable struct {
	From, To delivery.Revision
	Restore  []delivery.Checkpoint
	DataOnly bool
}

// BringsEmptyClaims tells whether a claim that the update has pruned would be created anew. It is empty if its
// data is no longer kept.
func (u Undoable) BringsEmptyClaims(source *delivery.Source) bool {
	return source.Spec.Prune == delivery.PruneAll && source.Status.Update == nil && !u.DataOnly
}

// WouldUndo says what a request to undo does now, or why it cannot.
func WouldUndo(status delivery.Status, request delivery.Request) (u Undoable, err error) {
	switch {
	case status.Current == nil && status.Update != nil && len(status.Update.Checkpoints) > 0:
		return u, errors.New("no revision has been good yet. " + beforeTheSource)
	case status.Current == nil:
		return u, errors.New("no revision has been good yet, so there is none to go back to")
	case Forward(status):
		u = Undoable{From: status.Update.Revision, To: *status.Current}
	case request.WithData && status.Rejected != nil:
		u = Undoable{From: status.Rejected.Revision, To: *status.Current, DataOnly: true}
	case status.Update != nil:
		return u, fmt.Errorf("%s is being undone already", status.Update.Name)
	case status.Previous == nil:
		return u, fmt.Errorf("no revision before %s is kept: revert it at the origin", status.Current.Name)
	default:
		u = Undoable{From: *status.Current, To: *status.Previous}
	}
	if request.From != "" && request.From != u.From.Digest {
		return u, fmt.Errorf("the site was updated to %s meanwhile: review that revision, and try again", u.From.Name)
	}
	if request.WithData {
		u.Restore, err = checkpointsIn(u.From, request.DataIn)
	}
	return u, err
}

// checkpointsIn are those of some namespaces, or without any of those that the revision's update has changed.
func checkpointsIn(revision delivery.Revision, namespaces []string) (chosen []delivery.Checkpoint, _ error) {
	var all []string
	for _, c := range revision.Checkpoints {
		all = append(all, c.Namespace)
		if slices.Contains(namespaces, c.Namespace) || len(namespaces) == 0 && slices.Contains(revision.Changed, c.Namespace) {
			chosen = append(chosen, c)
		}
	}
	switch {
	case len(all) == 0 && !revision.Snapshotted.IsZero():
		return nil, fmt.Errorf("there is no data from before %s to go back to: it is back already, or %s", revision.Name, checkpointGone)
	case len(all) == 0:
		return nil, fmt.Errorf("there is no data from before %s to go back to: that update caused no snapshot, "+
			"or its data is back already", revision.Name)
	case len(chosen) == 0 || slices.ContainsFunc(namespaces, func(name string) bool { return !slices.Contains(all, name) }):
		return nil, fmt.Errorf("there is data from before %s only of %s: choose with --data-in", revision.Name, strings.Join(all, ", "))
	}
	return chosen, nil
}

// Undo begins an undo by hand, or says why not. The outcomes are those of the checkpoints of WouldUndo's From.
func Undo(status *delivery.Status, request delivery.Request, outcomes []Outcome, now time.Time) error {
	u, err := WouldUndo(*status, request)
	if err != nil {
		return err
	}
	kept := taken(outcomes)
	restore := slices.DeleteFunc(u.Restore, func(c delivery.Checkpoint) bool { return !slices.Contains(kept, c) })
	update := &delivery.Update{Revision: u.From}
	Snapshotted(&update.Revision, outcomes)
	if request.WithData {
		if len(restore) == 0 {
			return fmt.Errorf("the data from before %s is not kept: it is back already, or %s. "+
				"Without --with-data, the version alone goes back", u.From.Name, checkpointGone)
		}
		update.Before = &delivery.Status{
			Current: status.Current, Previous: status.Previous, Update: status.Update, Rejected: status.Rejected,
			Failures: slices.Clone(status.Failures),
		}
	}
	if status.Update != nil {
		update.Excused = status.Update.Excused
	} else if !u.DataOnly {
		status.Current, status.Previous = status.Previous, nil
	}
	if status.Update = update; u.DataOnly {
		status.Rejected = new(*status.Rejected)
		status.Rejected.Data = ""
		goBack(status, restore, now)
		return nil
	}
	reject(status, restore, now)
	status.Rejected.ByHand, status.Rejected.Reason, status.Rejected.Checkpoints = true, byHand, kept
	return nil
}

// Refuse takes back an undo by hand whose data cannot be restored, and reports whether the update is one.
func Refuse(status *delivery.Status, why error) bool {
	was := status.Update.Before
	if was == nil {
		return false
	}
	status.Current, status.Previous, status.Update = was.Current, was.Previous, was.Update
	status.Rejected, status.Failures = was.Rejected, was.Failures
	status.Answer.Refused = "nothing was undone, because " + shorten(why.Error())
	return true
}

// Retry lets a revision that was rejected, or has failed, be tried again.
func Retry(status *delivery.Status, now time.Time) {
	if status.Rejected = nil; PhaseOf(*status) == delivery.Failed {
		Enter(status, delivery.Applying, now)
	}
}
