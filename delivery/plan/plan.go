// Package plan decides what happens to a Source. Next chooses the next step from the Source and what has been seen,
// and the other functions say what a step's result makes of its status. All are pure: delivery/pipeline takes the steps.
package plan

import (
	"time"

	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/window"
)

// Action is a step of the pipeline.
type Action string

// The actions. Prepare, Apply, Restore and Revert are those of the phases of the same names.
const (
	Rest    Action = "rest"
	Answer  Action = "answer" // the pending request
	Fetch   Action = "fetch"
	Pull    Action = "pull"
	Begin   Action = "begin" // the update to Status.Next
	Prepare Action = "prepare"
	Apply   Action = "apply"
	Watch   Action = "watch"
	Restore Action = "restore"
	Revert  Action = "revert"
	Mend    Action = "mend" // drift
)

// Seen is what one peer knows beside the status.
type Seen struct {
	// Done has the actions that were taken in this interval. Those that need the origin or can fail are taken once in it.
	Done map[Action]bool
	// Disposable is true if the update that is being watched has caused no snapshot, so that no data depends on it.
	Disposable bool
}

// Next is what to do now.
func Next(source *delivery.Source, seen Seen, now time.Time) Action {
	status := source.Status
	phase := PhaseOf(status)
	switch phase { // what has begun to change the cluster is finished first
	case delivery.Preparing:
		return Prepare
	case delivery.Restoring:
		return Restore
	case delivery.Reverting:
		return Revert
	}
	if _, pending := Pending(source); pending {
		return Answer
	}
	switch {
	case phase == delivery.Applying:
		return Apply
	case !seen.Done[Fetch]:
		return Fetch
	}
	// A newer revision does not wait for the verdict on an update, unless that update's data may have to be taken back.
	if next := status.Next; next != nil && next.Of == Of(source) && (phase != delivery.Watching || seen.Disposable) {
		switch {
		case !next.Pulled && !seen.Done[Pull]:
			return Pull
		case next.Pulled && !seen.Done[Begin] && source.Spec.Hold == "" && !Opens(source, now).After(now):
			return Begin
		}
	}
	switch {
	case phase == delivery.Watching || phase == delivery.Recovering:
		return Watch
	case phase == delivery.Failed && Fails(status, delivery.StepApply):
		if !seen.Done[Apply] && source.Spec.Hold == "" && !Final(status) {
			return Apply
		}
	case phase == delivery.Failed:
		if !seen.Done[Watch] {
			return Watch
		}
	case status.Current != nil && !seen.Done[Mend] && source.Spec.Hold == "":
		return Mend
	}
	return Rest
}

// PhaseOf is empty without an update.
func PhaseOf(status delivery.Status) delivery.Phase {
	if status.Update == nil {
		return ""
	}
	return status.Update.Phase
}

// Forward reports whether the cluster has, or is getting, the revision of Status.Update.
func Forward(status delivery.Status) bool { return status.Update != nil && !undoing(status) }

// undoing reports whether the site is on its way back to Status.Current.
func undoing(status delivery.Status) bool {
	phase := PhaseOf(status)
	return phase == delivery.Restoring || phase == delivery.Reverting || phase == delivery.Recovering
}

// Opens is the first moment from now on at which the window lets Status.Next begin. An invalid window never opens.
func Opens(source *delivery.Source, now time.Time) time.Time {
	if next := source.Status.Next; next != nil && next.Urgent {
		return now
	}
	w, err := window.Parse(source.Spec.Window)
	if err != nil {
		return now.AddDate(100, 0, 0)
	}
	return w.Next(now)
}

// Digests are those of the revisions whose files the Source needs.
func Digests(status delivery.Status) (digests []string) {
	for _, r := range []*delivery.Revision{status.Current, status.Previous} {
		if r != nil {
			digests = append(digests, r.Digest)
		}
	}
	if status.Next != nil {
		digests = append(digests, status.Next.Digest)
	}
	if status.Update != nil {
		digests = append(digests, status.Update.Digest)
	}
	return digests
}
