package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func sessionsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "sessions", Short: "List the devices that are signed in to the console", SuggestFor: []string{"devices"},
		Long:    "An administrator sees everybody's devices, and others see their own.",
		Example: "  rookery sessions\n  rookery sessions revoke k3x7abq2mf",
	}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var all []adminwire.Device
		if err := callSessions(c.Context(), http.MethodGet, adminwire.DevicesPath, &all); err != nil {
			return fmt.Errorf("list sessions: %w", err)
		}
		return output.Print(c.OutOrStdout(), all, func() error {
			w := tabwriter.NewWriter(c.OutOrStdout(), 0, 8, 3, ' ', 0)
			fmt.Fprintln(w, "ID\tUSER\tDEVICE\tADDRESS\tAGE\tEXPIRES")
			for _, d := range all {
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\tin %s\n", d.ID, printable.Line(d.User), d.Browser, d.Address,
					ago(time.Since(d.SignedIn)), ago(time.Until(d.Expires)))
			}
			return w.Flush()
		})
	}
	cli.AddList(c)
	c.AddCommand(&cobra.Command{
		Use: "revoke ID", Short: "Sign a device out", Args: cobra.ExactArgs(1),
		Aliases: []string{"rm", "remove", "delete"}, Example: "  rookery sessions revoke k3x7abq2mf",
		RunE: func(c *cobra.Command, args []string) error {
			var ended apiserver.SessionEnded
			if err := callSessions(c.Context(), http.MethodDelete, adminwire.DevicesPath+"/"+url.PathEscape(args[0]), &ended); err != nil {
				return fmt.Errorf("revoke session: %w", err)
			}
			fmt.Fprintf(c.OutOrStdout(), "device %s is signed out\n", args[0])
			if ended.Warning != "" {
				fmt.Fprintln(c.ErrOrStderr(), ended.Warning)
			}
			return nil
		},
	})
	return c
}

// callSessions asks a route at or below [apiserver.SessionPath], and reads its answer.
func callSessions(ctx context.Context, method, path string, into any) error {
	api, err := dialAPI()
	if err != nil {
		return err
	}
	return askSessions(ctx, api, method, path, into)
}

// askSessions is [callSessions] with a given client.
func askSessions(ctx context.Context, api kubernetes.Interface, method, path string, into any) error {
	result := api.CoreV1().RESTClient().Verb(method).AbsPath(path).Do(ctx)
	answer, err := result.Raw()
	if err != nil {
		return result.Error() // with the peer's own words
	}
	return json.Unmarshal(answer, into)
}
