package main

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/promote"
)

func volumesPromoteCommand() *cobra.Command {
	var peer string
	var yes bool
	c := &cobra.Command{Use: "promote [NAMESPACE/]CLAIM", Short: "Have a volume that waits go on from an outdated copy",
		Args: cobra.ExactArgs(1),
		Long: `A replicated volume waits for its peer if no copy is in sync, or if its claim says
so. This has it go on from the newest copy instead, with the volumes that are used
together with it. It says what that costs, and asks. What the copy lacks is kept
if the peer comes back: see "rookery volumes kept".
` + claimNames,
		Example: `  rookery volumes promote shop/data
  rookery volumes promote data -n shop --peer pi3`}
	run := operationFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, claim, err := claimArgument(c, args[0])
		if err != nil {
			return err
		}
		var plan promote.Plan
		route, request := inNamespace(namespace, "volumes", claim, "promote"), map[string]any{"peer": peerArgument(peer), "dryRun": true}
		if err := callPeer(c.Context(), http.MethodPost, route, request, &plan); err != nil {
			return err
		}
		describePromotion(c.OutOrStdout(), plan, time.Now())
		question := "Promote without those writes?"
		if areSynchronous(plan.Chosen) {
			question = "Promote?"
		}
		if err := cli.Confirm(c, yes, question); err != nil {
			return err
		}
		if request["dryRun"] = false; onOnePeer(plan.Chosen) { // no other copy is taken if that peer dies meanwhile
			request["peer"] = plan.Chosen[0].Peer
		}
		return run.submit(route, request)
	}
	claimNamespaceFlag(c)
	c.Flags().StringVar(&peer, "peer", "", "whose copy; by default the newest that is not damaged")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

func describePromotion(out io.Writer, plan promote.Plan, now time.Time) {
	fmt.Fprintf(out, "The volume %s.\n", plan.Waits)
	for i, v := range plan.Volumes {
		when := "of an unknown time"
		if plan.Chosen[i].Synchronous {
			when = "with every write that was synced"
		} else if at := plan.Chosen[i].At; at != nil {
			when = fmt.Sprintf("with the changes up to %s (%s ago)", at.Local().Format(time.DateTime),
				ago(max(now.Sub(*at), 0)))
		}
		fmt.Fprintf(out, "%s would fail over to %s, %s.\n", v.Shown(), plan.Chosen[i].Peer, when)
	}
	if !onOnePeer(plan.Chosen) {
		fmt.Fprintln(out, "No peer has copies of all of them, so they are from different points in time.")
	}
	lossless := areSynchronous(plan.Chosen) && !plan.Lenient
	if !areSynchronous(plan.Chosen) {
		fmt.Fprintln(out, "Later writes may be missing.")
	} else if plan.Lenient {
		fmt.Fprintf(out, "But if %s ran on while it could not reach that copy, its writes since then are missing.\n", plan.Peer)
	}
	if better := plan.Better(); better != nil {
		fmt.Fprintf(out, "The copy on %s is in sync, but that peer does not answer. Less is lost if you bring it back first.\n", better.Peer)
	}
	if !lossless && plan.Away && !plan.Removed {
		fmt.Fprintf(out, "If %s returns with them, they are saved there as kept data.\n", plan.Peer)
	}
	if len(plan.Unpaused) > 0 {
		fmt.Fprintf(out, "If %s is still on, its programs can go on writing to %s, and the volume will lack that.\n"+
			"End them first: one that keeps a file open is terminated when the daemon starts again.\n",
			plan.Peer, printable.Line(strings.Join(plan.Unpaused, " and ")))
	}
	if plan.Unfenced {
		warnOfNoLease(out, plan.Peer)
	}
}

// warnOfNoLease is said before a volume leaves a peer that does not stop its pods when it is cut off.
func warnOfNoLease(out io.Writer, peer string) {
	fmt.Fprintln(out, inventory.NoLease(peer))
}

func areSynchronous(copies []inventory.Copy) bool {
	return !slices.ContainsFunc(copies, func(c inventory.Copy) bool { return !c.Synchronous })
}

func onOnePeer(copies []inventory.Copy) bool {
	return !slices.ContainsFunc(copies, func(c inventory.Copy) bool { return c.Peer != copies[0].Peer })
}
