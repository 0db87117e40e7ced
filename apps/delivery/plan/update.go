package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Preview is what a dry run says of a revision.
type Preview struct {
	// Items are all that it has, and Changed those that it would create or update.
	Items, Changed []delivery.Item
	// Workloads include those inside releases and projects, and the claims that they mount.
	Workloads []delivery.Item
	Warnings  []string
}

// Ailment is an item that is not healthy, or without an item the whole Source.
type Ailment struct {
	Item delivery.Item
	Why  string
	// Failed is true if waiting will not help, and Progressing for an update in steps, which has no deadline.
	Failed, Progressing bool
	// Crashed is the workload that Why names, if its containers crash.
	Crashed delivery.Item
}

// Started begins the update to Status.Next, in place of any other. ailing is what is unhealthy now.
func Started(status *delivery.Status, preview Preview, ailing []Ailment, now time.Time) {
	var excused []delivery.Item
	if status.Update != nil { // what ails now may be that update's doing
		excused = status.Update.Excused
	} else {
		for _, a := range ailing {
			if a.Item != (delivery.Item{}) {
				excused = append(excused, a.Item)
			}
		}
	}
	revision := status.Next.Revision
	revision.Applied = metav1.NewTime(now)
	for _, item := range preview.Changed {
		if item.Namespace != "" && !slices.Contains(revision.Changed, item.Namespace) {
			revision.Changed = append(revision.Changed, item.Namespace)
		}
	}
	update := &delivery.Update{Revision: revision, Excused: Without(excused, preview.Changed), Replaces: status.Update}
	status.Update = update
	Enter(status, delivery.Preparing, now)
}

// Prepared lets the update change the cluster. The inventory has its items before they exist.
func Prepared(status *delivery.Status, preview Preview, now time.Time) {
	status.Next, status.Update.Replaces = nil, nil
	status.Inventory = Union(status.Inventory, preview.Items)
	Clear(status, delivery.StepCheckpoint, delivery.StepApply, delivery.StepUndo, delivery.StepDrift)
	Enter(status, delivery.Applying, now)
}

// Postpone takes back Started.
func Postpone(status *delivery.Status, failure delivery.Failure) {
	status.Update = status.Update.Replaces
	Record(status, failure)
}

// Revive watches a failed update again if it has become healthy.
func Revive(status *delivery.Status, ailing []Ailment, now time.Time) {
	if len(counted(status.Update, ailing)) == 0 {
		Enter(status, delivery.Watching, now)
	}
}

func counted(update *delivery.Update, ailing []Ailment) []Ailment {
	return slices.DeleteFunc(slices.Clone(ailing), func(a Ailment) bool { return slices.Contains(update.Excused, a.Item) })
}

// Enter moves the update to a phase.
func Enter(status *delivery.Status, phase delivery.Phase, now time.Time) {
	status.Update.Phase, status.Update.Since, status.Update.Waiting = phase, metav1.NewTime(now), ""
}

// Verdict is what its health means for an update.
type Verdict int

// The verdicts.
const (
	Undecided Verdict = iota
	Good
	Bad
)

// Watched is how long one peer has watched an update. Time without a watcher, such as a power cut, does not count
// towards the timeout, and no clock can be wrong.
type Watched struct {
	// Waiting is the time in which it was not healthy, and Healthy the time since it last was not.
	Waiting, Healthy time.Duration
}

// Judge adds the time since the last look to what was watched, and gives the verdict. Why names what is not healthy.
func Judge(source *delivery.Source, ailing []Ailment, watched *Watched, elapsed time.Duration) (_ Verdict, why string) {
	update := source.Status.Update
	if ailing = counted(update, ailing); len(ailing) == 0 {
		watched.Healthy += elapsed
		if update.Phase == delivery.Recovering || watched.Healthy >= minReady(source.Spec) {
			return Good, ""
		}
		return Undecided, ""
	}
	watched.Healthy = 0
	if !slices.ContainsFunc(ailing, func(a Ailment) bool { return a.Progressing }) {
		watched.Waiting += elapsed
	}
	failed := slices.DeleteFunc(slices.Clone(ailing), func(a Ailment) bool { return !a.Failed })
	switch timeout := Timeout(source.Spec); {
	case len(failed) > 0 && update.Phase != delivery.Recovering: // there the failed version's pods may still be seen
		return Bad, describe(failed)
	case watched.Waiting >= timeout:
		return Bad, fmt.Sprintf("not healthy after %s: %s", timeout, describe(ailing))
	}
	return Undecided, describe(ailing)
}

// Crashed is the first workload that crashes and counts for an update; zero: there is none.
func Crashed(update *delivery.Update, ailing []Ailment) (first delivery.Item) {
	for _, a := range counted(update, ailing) {
		first = cmp.Or(first, a.Crashed)
	}
	return first
}

// Timeout is that of the spec, with its default.
func Timeout(spec delivery.Spec) time.Duration {
	return cmp.Or(spec.Timeout.Duration, delivery.DefaultTimeout)
}

func minReady(spec delivery.Spec) time.Duration {
	if spec.MinReady == nil {
		return delivery.DefaultMinReady
	}
	return spec.MinReady.Duration
}

func describe(ailing []Ailment) string {
	const most = 3
	var parts []string
	for _, a := range ailing[:min(most, len(ailing))] {
		parts = append(parts, strings.TrimLeft(a.Item.String()+": "+a.Why, " :"))
	}
	if len(ailing) > most {
		parts = append(parts, fmt.Sprintf("and %d more", len(ailing)-most))
	}
	return shorten(strings.Join(parts, "; "))
}

// Succeeded makes the update's revision the good one.
func Succeeded(status *delivery.Status, outcomes []Outcome) {
	revision := status.Update.Revision
	revision.Checkpoints = taken(outcomes)
	if status.Current == nil || status.Current.Digest != revision.Digest {
		status.Previous = status.Current
	}
	status.Current, status.Update, status.Rejected = &revision, nil, nil
}

// Union is a, and what only b has.
func Union(a, b []delivery.Item) []delivery.Item { return slices.Concat(a, Without(b, a)) }

// Without is what a has and b has not.
func Without(a, b []delivery.Item) (rest []delivery.Item) {
	has := make(map[delivery.Item]bool, len(b))
	for _, item := range b {
		has[item] = true
	}
	for _, item := range a {
		if !has[item] {
			rest = append(rest, item)
		}
	}
	return rest
}
