package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// tellNewerKept says which claims of a restore have kept data that is newer than the backup, or that this cannot be
// known. plan is nil if the restore is refused.
func tellNewerKept(ctx context.Context, client volumeClient, made time.Time, r restore.Request, plan *restore.Plan,
	out io.Writer) {
	kept, err := client.Kept(ctx)
	if err != nil {
		fmt.Fprintf(out, "It is not known whether newer data of the claims is kept: %v\n\n", err)
		return
	}
	fmt.Fprint(out, describeNewerKept(restore.NewerKept(kept, made, r, plan), r))
}

func describeNewerKept(kept inventory.KeptData, r restore.Request) (text string) {
	for _, k := range kept.Items {
		until := "until it is discarded"
		if k.Left >= 0 {
			until = "for " + ago(k.Left) + " more"
		}
		text += fmt.Sprintf("POSSIBLY NEWER DATA of claim %s is kept, %s (%s %s ago). "+
			"To get that instead of the backup's files:\n  rookery volumes restore %s\n", keptOwner(k), until, k.Reason, ago(time.Since(k.Since)), k.ID)
	}
	if text != "" && r.Claim == "" {
		text += "Then run this command again for the other objects.\n"
	}
	for _, peer := range slices.Sorted(maps.Keys(kept.Unasked)) {
		text += fmt.Sprintf("It is not known whether %s keeps newer data: %s\n", peer, kept.Unasked[peer])
	}
	if text != "" {
		text += "\n"
	}
	return text
}
