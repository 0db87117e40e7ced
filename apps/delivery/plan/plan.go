// Package plan decides what happens to a Source. Next chooses the next step from the Source and what has been seen,
// and the other functions say what a step's result makes of its status. All are pure: apps/delivery/pipeline takes the steps.
package plan

import (
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/window"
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
	// Disposable is true if a newer revision may replace the update that is being watched: see [Yields].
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
	switch next := status.Next; {
	case next != nil && next.Of == Of(source) && !next.Pulled && !seen.Done[Pull]:
		return Pull
	case mayBegin(source, now) && !seen.Done[Begin] && (phase != delivery.Watching || seen.Disposable):
		return Begin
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

// mayBegin tells whether Status.Next waits for nothing but the update before it.
func mayBegin(source *delivery.Source, now time.Time) bool {
	next := source.Status.Next
	return next != nil && next.Of == Of(source) && next.Pulled && source.Spec.Hold == "" && !Opens(source, now).After(now)
}

// startTime is how long an update with a snapshot may be unhealthy before a newer revision ends it.
const startTime = 20 * time.Second

// Yields says how an update without a verdict makes way for a newer revision. It is replaced, or it is undone first if its
// data is [AtStake]. One with a snapshot gets some time to start, and its verdict if it is healthy.
func Yields(source *delivery.Source, outcomes []Outcome, watched Watched, now time.Time) (replaced, undone bool) {
	due := watched.Healthy == 0 && slices.ContainsFunc(outcomes, func(o Outcome) bool { return o.Due })
	switch {
	case len(taken(outcomes)) == 0 && !due: // else its pods would start without their snapshot
		return true, false
	case watched.Waiting < startTime || watched.Healthy > 0:
		return false, false
	case AtStake(source, outcomes):
		return false, mayBegin(source, now)
	}
	return true, false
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
