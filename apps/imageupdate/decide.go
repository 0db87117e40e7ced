package imageupdate

import (
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/replica"
)

// step is what is to be done about an entry.
type step int

const (
	nothing step = iota
	fetchAhead
	take
)

const rollingOut = "it is in the pod template, and not all pods run it"

// decide says what to do about an image of a workload now, and notes in the entry why its newer one is not taken.
// r is nil if the workload has no pod.
func (e *entry) decide(o *object, r *running, now time.Time) step {
	pin := pinsOf(o.template.Annotations)[e.Ref]
	e.took(pin)
	e.Waits, e.Stuck = "", false
	text := o.Annotations[Annotation]
	when, asks, err := parsePolicy(text)
	switch {
	case err != nil && e.Newer != "":
		e.Waits, e.Stuck = fmt.Sprintf("the annotation %s is malformed: %v", Annotation, err), true
	case !asks || r == nil:
	case e.Newer == "":
		e.Waits = e.Failure
	case e.Newer == pin:
		e.Waits = rollingOut
	case slices.Contains(e.Taken, e.Newer):
		e.Waits = "it was undone, and is not taken again"
	case !when.Open(now):
		e.Waits = fmt.Sprintf("it waits for the window %q", text)
		return fetchAhead
	case o.paused:
		e.Waits = "the rollout is paused"
	case len(replica.Halted(o)) > 0: // nobody would see whether the new image works
		e.Waits = "a container is stopped or paused"
	case pin == "" && (len(r.revisions) > 1 || o.observed < o.Generation): // with a pin, this may be the cure
		e.Waits = "another update is under way"
	case e.Current == "":
		e.Waits, e.Stuck = "its pods run different images, so an undo would have none to go back to", true
	default:
		return take
	}
	return nothing
}

// prepare notes what an undo goes back to, before the template gets its first digest.
func (e *entry) prepare(o *object, r *running) {
	if pinsOf(o.template.Annotations)[e.Ref] == "" && tagged(e.Ref) == e.Ref {
		e.Base, e.BaseRevision = e.Current, r.revisions[0]
	}
}
