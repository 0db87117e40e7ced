package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/restore"
)

// tellNewerKept says which claims of a restore have kept data that is newer than the backup, or that this cannot be
// known. plan is nil if the restore is refused.
func tellNewerKept(ctx context.Context, made time.Time, r restore.Request, plan *restore.Plan, out io.Writer) {
	var kept admin.KeptData
	client, err := dial()
	if err == nil {
		kept, err = client.Kept(ctx)
	}
	if err != nil {
		fmt.Fprintf(out, "It is not known whether newer data of the claims is kept: %v\n\n", err)
		return
	}
	fmt.Fprint(out, newerKept(kept, made, r, plan))
}

// newerKept is the text of [tellNewerKept]. It leaves out the claims that the plan does not give the backup's files.
func newerKept(kept admin.KeptData, made time.Time, r restore.Request, plan *restore.Plan) (text string) {
	restored := func(claim string) bool {
		return plan == nil || slices.ContainsFunc(plan.Steps, func(s restore.Step) bool {
			return s.Kind == "PersistentVolumeClaim" && s.Action != restore.Keep && s.Action != restore.Skip &&
				(claim == "" || s.Name == claim || r.As != "")
		})
	}
	for _, k := range kept.Items {
		namespace, claim := splitClaim(k.Claim, "")
		if namespace != r.Namespace || r.Claim != "" && claim != r.Claim || k.Kind == "snapshot" ||
			k.Since.Before(made) || !restored(claim) {
			continue
		}
		until := "until it is discarded"
		if k.Left >= 0 {
			until = "for " + ago(k.Left) + " more"
		}
		text += fmt.Sprintf("NEWER DATA of claim %s is kept, %s (%s %s ago). To get that instead of the backup's files:\n"+
			"  rookery volumes restore %s\n", k.Claim, until, k.Reason, ago(time.Since(k.Since)), k.ID)
	}
	if text != "" && r.Claim == "" {
		text += "Then run this command again for the other objects.\n"
	}
	for _, peer := range slices.Sorted(maps.Keys(kept.Unasked)) {
		if restored("") {
			text += fmt.Sprintf("It is not known whether %s keeps newer data: %s\n", peer, kept.Unasked[peer])
		}
	}
	if text != "" {
		text += "\n"
	}
	return text
}
