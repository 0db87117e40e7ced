package plan

import (
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/window"
)

// The states of a Source, which are the reasons of its condition Ready.
const (
	UpToDate = "UpToDate"
	Empty    = "Empty"
	Pulling  = "Pulling"
	Waiting  = "Waiting"
	Held     = "Held"
	Updating = "Updating"
	Undoing  = "Undoing"
	Undone   = "Undone"
	Failed   = "Failed"
	Failing  = "Failing"
)

// Report brings the condition Ready and the observed generation up to date.
func Report(source *delivery.Source, now time.Time) {
	ready := metav1.Condition{
		Type: delivery.ConditionReady, Status: metav1.ConditionFalse,
		ObservedGeneration: source.Generation, LastTransitionTime: metav1.NewTime(now),
	}
	if ready.Reason, ready.Message = State(source); ready.Reason == UpToDate {
		ready.Status = metav1.ConditionTrue
	}
	source.Status.ObservedGeneration = source.Generation
	meta.SetStatusCondition(&source.Status.Conditions, ready)
}

// State sums up a Source in a word and a sentence. Neither changes with the time.
func State(source *delivery.Source) (state, message string) {
	status, spec := source.Status, source.Spec
	update, next := status.Update, status.Next
	_, invalid := window.Parse(spec.Window)
	switch {
	case undoing(status):
		return Undoing, undoProgress(status)
	case update != nil && update.Phase != delivery.Failed:
		return Updating, updateProgress(update)
	case len(status.Failures) > 0:
		return Failing, Sentence(status.Failures[0])
	case invalid != nil:
		return Failing, invalid.Error()
	case next != nil && !next.Pulled:
		return Pulling, "getting the images of " + next.Name
	case next != nil && spec.Hold != "":
		return Held, fmt.Sprintf("%s waits for the end of the hold: %s", next.Name, spec.Hold)
	case next != nil && spec.Window != "" && !next.Urgent:
		return Waiting, fmt.Sprintf("%s waits for the window %s", next.Name, spec.Window)
	case next != nil:
		return Updating, next.Name + " is next"
	case update != nil && status.Current == nil:
		return Failed, fmt.Sprintf("%s has failed, and there is no revision to go back to: %s", update.Name, update.Waiting)
	case update != nil:
		return Failed, fmt.Sprintf("%s has failed, and the policy is not to undo it: %s", update.Name, update.Waiting)
	case status.Rejected != nil && status.Rejected.ByHand:
		return Undone, status.Rejected.Name + " was " + status.Rejected.Reason
	case status.Rejected != nil:
		return Undone, fmt.Sprintf("%s was undone: %s", status.Rejected.Name, status.Rejected.Reason)
	case spec.Hold != "":
		return Held, "on hold: " + spec.Hold
	case status.Current == nil:
		return Empty, "there is no revision yet"
	}
	return UpToDate, status.Current.Name + " is applied"
}

func updateProgress(update *delivery.Update) string {
	switch {
	case update.Phase != delivery.Watching:
		return "applying " + update.Name
	case update.Waiting != "":
		return fmt.Sprintf("%s waits for %s", update.Name, update.Waiting)
	}
	return update.Name + " is applied, and its health is being checked"
}

func undoProgress(status delivery.Status) string {
	message := fmt.Sprintf("going back from %s to %s", status.Update.Name, status.Current.Name)
	if len(status.Update.Restore) > 0 {
		message += ", with the data"
	}
	for _, failure := range status.Failures {
		if failure.Step == delivery.StepUndo {
			return message + ": " + failure.Message
		}
	}
	return message
}

// Sentence says what has failed.
func Sentence(f delivery.Failure) string {
	what := map[delivery.Step]string{
		delivery.StepFetch: "cannot fetch", delivery.StepVerify: "cannot verify", delivery.StepRender: "cannot render",
		delivery.StepCheck: "the cluster refuses", delivery.StepImages: "cannot get the images of",
		delivery.StepCheckpoint: "cannot snapshot the data before", delivery.StepApply: "cannot apply",
		delivery.StepPrune: "cannot prune what is not in", delivery.StepUndo: "cannot undo",
		delivery.StepDrift: "cannot correct the drift from", delivery.StepRun: "cannot follow the source",
	}[f.Step]
	if f.Revision != "" {
		what += " " + f.Revision
	}
	return what + ": " + f.Message
}

// Ref is how `rookery sync` names a Source.
func Ref(source *delivery.Source) string {
	if source.Namespace == delivery.SiteNamespace {
		return source.Name
	}
	return source.Namespace + "/" + source.Name
}

// Pending returns the request that has no answer yet. What is not a request asks for nothing but a fetch.
func Pending(source *delivery.Source) (request delivery.Request, pending bool) {
	text := source.Annotations[delivery.RequestAnnotation]
	if err := json.Unmarshal([]byte(text), &request); err != nil || request.ID == "" {
		request = delivery.Request{ID: shorten(text)}
	}
	answer := source.Status.Answer
	return request, text != "" && (answer == nil || answer.ID != request.ID)
}
