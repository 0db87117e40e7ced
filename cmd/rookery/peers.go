package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func peersCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "peers", Short: "Who belongs to the cluster and how they are",
		Example: "  rookery peers\n  rookery peers add pi@192.168.1.12\n  rookery peers remove pi3",
	}
	c.RunE = showing(cli.OutputFlag(c).WithJSONFlag(c), "list peers", (*adminapi.Client).Peers, printPeers)
	cli.AddList(c)
	c.AddCommand(peersAddCommand(), peersRemoveCommand())
	return c
}

func completePeers(c *cobra.Command, given []string, _ string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
	client, err := dial()
	if err != nil || len(given) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	peers, err := client.Peers(c.Context())
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	for _, p := range peers {
		names = append(names, cobra.CompletionWithDesc(p.Name, stateText(p)))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func stateText(p adminapi.PeerInfo) string {
	if p.SwitchedOff() {
		return "off"
	}
	return p.State
}

func printPeers(out io.Writer, peers []adminapi.PeerInfo) error {
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tADDRESS\tSTATE\tROLE\tROUND TRIP\tPODS\tVERSION\tJOINED")
	for _, p := range peers {
		name, rtt := p.Name, "-"
		if p.Self {
			name += " *"
		}
		if p.RoundTrip > 0 {
			rtt = p.RoundTrip.Round(10 * time.Microsecond).String()
		}
		address := p.Address
		if p.Other != "" {
			address += "," + p.Other
		}
		if p.Hidden {
			address += " (hidden)"
		}
		state := stateText(p)
		if p.Fitness != "" {
			state += " (" + string(p.Fitness) + ")"
		}
		role, pods := p.Role, strings.Join(p.PodCIDRs, ",")
		if p.Witness {
			pods = "-"
			if role == adminapi.Voter {
				role = "witness"
			} else {
				role += " (witness)"
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s ago\n", name, address, state, role, rtt, pods, p.Version, ago(time.Since(p.Joined)))
	}
	return w.Flush()
}
