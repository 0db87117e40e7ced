package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/suggest"
)

func netCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "net [NAMESPACE/]SERVICE", Short: "Where a Service's connections go, who is left out and why",
		Args:    cobra.ExactArgs(1),
		Long:    "A Service that is called check or use is reached as NAMESPACE/SERVICE.",
		Example: "  rookery net shop/web\n  rookery net -n shop web -o yaml\n  rookery net check",
	}
	output := cli.OutputFlag(c).WithJSONFlag(c)
	c.Flags().StringP("namespace", "n", "", "of the Service (default: the context's)")
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := askService(c, args[0])
		if near := suggest.Nearest(args[0], cli.Verbs(c)); err != nil && near != "" {
			return fmt.Errorf("%w; did you mean `%s %s`?", err, c.CommandPath(), near)
		}
		if err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), s, func() error { return printService(c.OutOrStdout(), s) })
	}
	c.AddCommand(netCheckCommand(), useCommand())
	return c
}

func askService(c *cobra.Command, arg string) (s adminapi.Service, err error) {
	namespace, service, err := namespacedArgument(c, "service", arg)
	if err != nil {
		return s, err
	}
	client, err := dial()
	if err != nil {
		return s, err
	}
	if s, err = client.NetService(c.Context(), namespace, service); err != nil {
		return s, fmt.Errorf("look at service %s/%s: %w", namespace, service, err)
	}
	return s, nil
}

func netCheckCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "check", Short: "Try pods, Services and DNS between all peers, and name what is broken",
		Example: "  rookery net check",
	}
	output := cli.OutputFlag(c).WithJSONFlag(c)
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
		probes, err := client.NetCheck(c.Context())
		if err != nil {
			return fmt.Errorf("check the network: %w", err)
		}
		err = output.Print(c.OutOrStdout(), probes, func() error { return printProbes(c.OutOrStdout(), probes) })
		if slices.ContainsFunc(probes, func(p adminapi.Probe) bool { return p.Failed != "" }) {
			return errors.Join(err, errors.New("some network checks failed"))
		}
		return err
	})
	return c
}

func useCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "use wireguard|vxlan|direct", Short: "Change how packets travel between peers, while pods run", Args: cobra.ExactArgs(1),
		Long: `Changes how packets travel between peers, while pods run. wireguard encrypts; vxlan does
not, and is faster where the kernel has no WireGuard; direct adds nothing, and needs all
peers on one network segment. Each peer follows as soon as it hears of it: for some seconds
pods of peers that have changed and of peers that have not do not hear each other;
connections outlive that. A peer that is away follows when it is back.`,
		Example: "  rookery net use vxlan", ValidArgs: []string{"wireguard", "vxlan", "direct"},
	}
	output := cli.OutputFlag(c).WithJSONFlag(c)
	c.RunE = withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
		if err := client.SetBackend(c.Context(), args[0]); err != nil {
			return fmt.Errorf("change the network backend: %w", err)
		}
		return output.Print(c.OutOrStdout(), map[string]string{"backend": args[0]}, func() error {
			_, err := fmt.Fprintf(c.OutOrStdout(),
				"each peer changes to %s as soon as it hears of it; `rookery status` on it says when it has\n", args[0])
			return err
		})
	})
	return c
}

func printService(out io.Writer, s adminapi.Service) error {
	fmt.Fprintf(out, "As peer %s sees it\n", s.Peer)
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	for _, a := range s.Addresses {
		fmt.Fprintf(w, "address\t%s\n", a)
	}
	for _, p := range s.Ports {
		fmt.Fprintf(w, "port\t%s\n", p)
	}
	fmt.Fprintln(w, "\nPORT\tENDPOINT\tPEER\tPOD\tGETS CONNECTIONS")
	for _, e := range s.Endpoints {
		gets := "yes"
		if e.LeftOut != "" {
			gets = "no: " + e.LeftOut
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", e.Port, e.Address, orDash(e.Peer), orDash(e.Pod), gets)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, n := range s.Notes {
		fmt.Fprintln(out, "\n"+n)
	}
	return nil
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func printProbes(out io.Writer, probes []adminapi.Probe) error {
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "FROM\tWHAT\tTO\tREACHED")
	for _, p := range probes {
		reached := "yes"
		if p.Note != "" {
			reached += ": " + p.Note
		}
		if p.Untried != "" {
			reached = "not tried: " + p.Untried
		}
		if p.Failed != "" {
			reached = "NO: " + p.Failed
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.From, p.What, p.To, reached)
	}
	return w.Flush()
}
