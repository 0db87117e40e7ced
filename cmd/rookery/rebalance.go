package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/control/rebalance/request"
	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// rebalanceAfter is the setting of that name; zero is off.
type rebalanceAfter struct{ after time.Duration }

// Set implements pflag.Value.
func (r *rebalanceAfter) Set(text string) error {
	if text == "off" || text == "false" { // YAML reads a bare off as false
		r.after = 0
		return nil
	}
	d, err := duration.Parse(text)
	if err != nil || d <= 0 {
		return fmt.Errorf("%q is neither a time such as 5m nor off", text)
	}
	r.after = d
	return nil
}

// String implements pflag.Value.
func (r *rebalanceAfter) String() string {
	if r.after == 0 {
		return "off"
	}
	return cli.FormatDuration(r.after)
}

// Type implements pflag.Value.
func (r *rebalanceAfter) Type() string { return "duration" }

func rebalanceCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "rebalance", Short: "Spread pods evenly over the peers, also those with volumes",
		Long: `Shows which pods would move to even out the peers, asks, and has the leader move
them one at a time. Unlike automatic rebalancing it also moves pods that have a
replicated volume, and single replicas that have to stop for it.
Ctrl-C calls the rest off; a pod that has stopped already completes its move.`,
		Example: "  rookery rebalance --dry-run\n  rookery rebalance --dry-run -o json\n  rookery rebalance",
	}
	output := cli.OutputFlag(c)
	yes := c.Flags().BoolP("yes", "y", false, "do not ask")
	var dryRun bool
	cli.DryRunFlag(c, &dryRun, "only show the plan")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if output.Structured() && !dryRun {
			return fmt.Errorf("-o %s prints the plan and moves nothing: add --dry-run", output)
		}
		return runRebalance(c, output, *yes, dryRun)
	}
	return c
}

// rebalancePlan is what -o prints.
type rebalancePlan struct {
	Moves    []rebalance.Move   `json:"moves"`
	Stays    []rebalance.Stay   `json:"stays,omitempty"`
	Active   *rebalance.Active  `json:"active,omitempty"`
	Failures []rebalance.Result `json:"failures,omitempty"`
}

func runRebalance(c *cobra.Command, output *cli.Output, yes, dryRun bool) error {
	ctx, out := c.Context(), c.OutOrStdout()
	cfg, err := clientConfig()
	if err != nil {
		return err
	}
	cfg.WarningHandler = rest.NewWarningWriter(c.ErrOrStderr(), rest.WarningWriterOptions{Deduplicate: true})
	cfg.QPS = -1 // the default of 5 a second would spread the facts over a second
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return fmt.Errorf("read kubeconfig: %w", err)
	}
	r := request.New(client, func(line string) { fmt.Fprintln(out, printable.Line(line)) })
	state, err := r.State(ctx)
	if err != nil {
		return err
	}
	if state.Requested() && !dryRun {
		return r.Join(ctx, state)
	}
	facts, err := request.Facts(ctx, client)
	if err != nil {
		return err
	}
	moves, stays := rebalance.Plan(facts, state)
	plan := rebalancePlan{append([]rebalance.Move{}, moves...), stays, state.Active, state.Failures}
	err = output.Print(out, plan, func() error { return printRebalancePlan(out, state, moves, stays) })
	if err != nil || dryRun || len(moves) == 0 {
		return err
	}
	if err := cli.Confirm(c, yes, "Move these pods?"); err != nil {
		return err
	}
	return r.Run(ctx, moves)
}

func printRebalancePlan(out io.Writer, state rebalance.State, moves []rebalance.Move, stays []rebalance.Stay) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	if a := state.Active; a != nil {
		fmt.Fprintln(w, printable.Line(fmt.Sprintf("Pod %s/%s is moving from %s to %s now.", a.Namespace, a.Pod, a.From, a.To)))
	}
	switch {
	case len(moves) > 0:
		fmt.Fprintln(w, "POD\tFROM\tTO\tSTOPS MEANWHILE")
	case len(stays) > 0:
		fmt.Fprintln(w, "No pod can move.")
	default:
		fmt.Fprintln(w, "The pods are spread evenly over the peers that take pods: nothing has to move.")
	}
	for _, m := range moves {
		stops := "no"
		if m.Stops != "" {
			stops = "yes: " + m.Stops
		}
		if m.Manual != "" {
			stops += "; " + m.Manual
		}
		fmt.Fprintf(w, "%s/%s\t%s\t%s\t%s\n", m.Namespace, m.Pod, m.From, m.To, printable.Line(stops))
	}
	if len(stays) > 0 {
		fmt.Fprintln(w, "\nSTAYS\tON\tWHY")
	}
	for _, s := range stays {
		fmt.Fprintf(w, "%s/%s\t%s\t%s\n", s.Namespace, s.Pod, s.Node, printable.Line(s.Why))
	}
	for _, f := range state.Failures {
		fmt.Fprintf(w, "\n%s\n", printable.Line(fmt.Sprintf("A move of %s in %s to %s failed recently: %s",
			f.Workload, f.Namespace, f.To, f.Why)))
	}
	return w.Flush()
}
