package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/delivery"
)

// Outcome is what the new version did after a checkpoint was armed.
type Outcome struct {
	Checkpoint delivery.Checkpoint
	// Taken is false if there is no snapshot.
	Taken bool
	// Started is true if a container of the new version has run, Served if a pod of it was ready, and OldServes if one
	// of the old version still is, so that the data may have acknowledged writes that the snapshot lacks.
	Started, Served, OldServes bool
	// Other is a pod that is not the Source's and uses a volume, if that is why OldServes is true.
	Other string
	// Deleted are the claims that the update has deleted before the snapshot.
	Deleted []string
}

func taken(outcomes []Outcome) (checkpoints []delivery.Checkpoint) {
	for _, o := range outcomes {
		if o.Taken {
			checkpoints = append(checkpoints, o.Checkpoint)
		}
	}
	return checkpoints
}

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
	var restore []delivery.Checkpoint
	var notes []string
	for _, o := range outcomes {
		stays := ""
		switch {
		case !o.Taken || !o.Started:
			continue
		case policy == delivery.UndoVersion:
			stays = "the policy is Version"
		case o.Served:
			stays = "the new version was ready"
		case o.Other != "" && policy != delivery.UndoData:
			stays = "the pod " + o.Other + ", which is no part of the update, has used a volume and has to be stopped first"
		case o.OldServes && policy != delivery.UndoData:
			stays = "the old version has gone on serving"
		default:
			restore = append(restore, o.Checkpoint)
			continue
		}
		notes = append(notes, fmt.Sprintf("The data in %s was not taken back, because %s.", o.Checkpoint.Namespace, stays))
	}
	if len(notes) > 0 {
		notes = append(notes, fmt.Sprintf("`rookery sync undo %s --with-data` takes it back.", Ref(source)))
	}
	for _, o := range outcomes {
		for _, claim := range o.Deleted {
			notes = append(notes, fmt.Sprintf("The update has deleted the claim %s/%s, which does not come back: "+
				"look for its data in `rookery volumes kept` today.", o.Checkpoint.Namespace, claim))
		}
	}
	reject(status, restore, now)
	status.Rejected.Checkpoints = taken(outcomes)
	status.Rejected.Reason, status.Rejected.Data = shorten(reason), strings.Join(notes, " ")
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

// Restored records that the data is back. Kept are the IDs of what it has replaced.
func Restored(status *delivery.Status, kept []string, now time.Time) {
	note := fmt.Sprintf("is back as it was at %s, before the update. What any of the source's workloads there wrote "+
		"since, updated or not, is only in `rookery volumes kept`", status.Update.Applied.UTC().Format("2006-01-02 15:04:05 MST"))
	if len(kept) > 0 {
		note += ": " + strings.Join(kept, ", ")
	}
	status.Rejected.Checkpoints = slices.DeleteFunc(slices.Clone(status.Rejected.Checkpoints), func(c delivery.Checkpoint) bool {
		return slices.Contains(status.Update.Restore, c)
	})
	afterRestore(status, note, now)
}

// NotRestored lets the version alone go back. Later is true if the data can still follow.
func NotRestored(source *delivery.Source, why error, later bool, now time.Time) {
	note := "could not be taken back: " + shorten(why.Error())
	if later {
		note += fmt.Sprintf(". `rookery sync undo %s --with-data` tries again", Ref(source))
	}
	afterRestore(&source.Status, note, now)
	source.Status.Update.Restore = nil
}

func afterRestore(status *delivery.Status, note string, now time.Time) {
	var namespaces []string
	for _, c := range status.Update.Restore {
		namespaces = append(namespaces, c.Namespace)
	}
	note = fmt.Sprintf("The data in %s %s. %s", strings.Join(namespaces, ", "), note, status.Rejected.Data)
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
