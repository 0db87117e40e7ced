package main

import (
	"context"
	"strings"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/undo"
)

// preview says what an undo to a Checkpoint does, or fails if the old version could not run afterwards.
func (d *dataUndo) preview(ctx context.Context, cp *checkpoint.Checkpoint) error {
	plan, err := d.client.Preview(ctx, cp)
	if err != nil {
		return err
	}
	d.say("Checkpoint %s was taken at %s.", plan.Checkpoint, moment(plan.TakenAt))
	for _, w := range plan.Workloads {
		if name := strings.ToLower(w.Kind) + "/" + w.Name; w.Stopped {
			d.say("  %s came with the update, and is stopped", name)
		} else {
			d.say("  %s goes back to revision %d: %s", name, w.Revision, strings.Join(w.Images, ", "))
		}
	}
	fates := map[undo.Fate]string{
		undo.Restored: "loses all that was written since",
		undo.Stays:    "is not in the checkpoint, and stays as it is",
		undo.Deleted:  "was deleted by the update, and gets its last data when it is created again, if `rookery volumes kept` has that",
	}
	for _, claim := range plan.Claims {
		d.say("  claim %s %s", claim.Name, fates[claim.Fate])
	}
	for _, note := range plan.Notes {
		d.say("  %s", note)
	}
	if plan.Served {
		d.say("The application has served since, so its users may lose writes.")
	}
	d.say("All pods of the update's workloads and of these claims are restarted. The replaced data is kept.")
	return nil
}
