package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/rebalance"
)

// rebalanceAfter is the setting of that name; zero is off.
type rebalanceAfter struct{ after time.Duration }

// Set implements pflag.Value.
func (r *rebalanceAfter) Set(text string) error {
	if text == "off" || text == "false" { // YAML reads a bare off as false
		r.after = 0
		return nil
	}
	d, err := time.ParseDuration(text)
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
	return r.after.String()
}

// Type implements pflag.Value.
func (r *rebalanceAfter) Type() string { return "duration" }

func rebalanceCommand() *cobra.Command {
	var yes, dryRun bool
	c := &cobra.Command{Use: "rebalance", Short: "Spread pods evenly over the peers, also those with volumes",
		Args: cobra.NoArgs,
		Long: `Shows which pods would move to even out the peers, asks, and has the leader move
them one at a time. Unlike automatic rebalancing it also moves pods that have a
replicated volume, and single replicas that have to stop for it.
Ctrl-C calls the rest off; a pod that has stopped already completes its move.`,
		Example: "  rookery rebalance --dry-run\n  rookery rebalance",
		RunE: func(c *cobra.Command, _ []string) error {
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
			r := &rebalanceRequest{states: client.CoreV1().ConfigMaps(rebalance.StateNamespace), out: c.OutOrStdout()}
			_, state, err := r.read(c.Context())
			if err != nil {
				return err
			}
			if state.Requested() && !dryRun {
				return r.join(c.Context(), state)
			}
			facts, err := rebalanceFacts(c.Context(), client)
			if err != nil {
				return err
			}
			moves, stays := rebalance.Plan(facts, state)
			if err := printRebalancePlan(r.out, state, moves, stays); err != nil || dryRun || len(moves) == 0 {
				return err
			}
			if err := confirm(c, yes, "Move these pods?"); err != nil {
				return err
			}
			return r.run(c.Context(), moves)
		}}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only show the plan")
	return c
}

func rebalanceFacts(ctx context.Context, client kubernetes.Interface) (rebalance.Facts, error) {
	core, apps, all := client.CoreV1(), client.AppsV1(), metav1.ListOptions{}
	nodes, err1 := core.Nodes().List(ctx, all)
	pods, err2 := core.Pods("").List(ctx, all)
	claims, err3 := core.PersistentVolumeClaims("").List(ctx, all)
	volumes, err4 := core.PersistentVolumes().List(ctx, all)
	deployments, err5 := apps.Deployments("").List(ctx, all)
	sets, err6 := apps.ReplicaSets("").List(ctx, all)
	stateful, err7 := apps.StatefulSets("").List(ctx, all)
	autoscalers, err8 := client.AutoscalingV2().HorizontalPodAutoscalers("").List(ctx, all)
	budgets, err9 := client.PolicyV1().PodDisruptionBudgets("").List(ctx, all)
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7, err8, err9); err != nil {
		return rebalance.Facts{}, fmt.Errorf("read the cluster's workloads: %w", err)
	}
	return rebalance.Facts{
		Nodes: addressesOfItems(nodes.Items), Pods: addressesOfItems(pods.Items),
		Claims: addressesOfItems(claims.Items), Volumes: addressesOfItems(volumes.Items),
		Deployments: addressesOfItems(deployments.Items), ReplicaSets: addressesOfItems(sets.Items), StatefulSets: addressesOfItems(stateful.Items),
		Autoscalers: addressesOfItems(autoscalers.Items), Budgets: addressesOfItems(budgets.Items),
	}, nil
}

func addressesOfItems[T any](items []T) (all []*T) {
	for i := range items {
		all = append(all, &items[i])
	}
	return all
}

func printRebalancePlan(out io.Writer, state rebalance.State, moves []rebalance.Move, stays []rebalance.Stay) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	if a := state.Active; a != nil {
		fmt.Fprintln(w, printable(fmt.Sprintf("Pod %s/%s is moving from %s to %s now.", a.Namespace, a.Pod, a.From, a.To)))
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
		if m.Scratch != "" {
			stops += "; its volume " + m.Scratch + " starts empty"
		}
		fmt.Fprintf(w, "%s/%s\t%s\t%s\t%s\n", m.Namespace, m.Pod, m.From, m.To, printable(stops))
	}
	if len(stays) > 0 {
		fmt.Fprintln(w, "\nSTAYS\tON\tWHY")
	}
	for _, s := range stays {
		fmt.Fprintf(w, "%s/%s\t%s\t%s\n", s.Namespace, s.Pod, s.Node, printable(s.Why))
	}
	for _, f := range state.Failures {
		fmt.Fprintf(w, "\n%s\n", printable(fmt.Sprintf("A move of %s in %s to %s has failed lately: %s", f.Workload, f.Namespace, f.To, f.Why)))
	}
	return w.Flush()
}
