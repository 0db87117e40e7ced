package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func tokenCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "token", Short: "Tokens with which machines join the cluster",
		Example: "  rookery token create\n  rookery token list",
	}
	c.AddCommand(tokenCreateCommand(), tokenListCommand(), tokenRevokeCommand())
	return c
}

func tokenCreateCommand() *cobra.Command {
	var expires time.Duration
	c := &cobra.Command{
		Use: "create", Short: "Make a token and print what to type on the next machine", SuggestFor: []string{"add", "new"},
		Example: "  rookery token create\n  rookery token create --expires 30d --quiet",
	}
	output := cli.OutputFlag(c)
	c.Flags().Var(cli.Duration(&expires, 24*time.Hour), "expires", "how long the token is good for, such as 12h or 30d")
	quiet := c.Flags().BoolP("quiet", "q", false, "print the token alone")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *quiet && output.Structured() {
			return fmt.Errorf("--quiet prints the token alone, and -o %s all about it: choose one", output)
		}
		client, err := dial()
		if err != nil {
			return err
		}
		t, err := client.CreateToken(c.Context(), expires)
		if err != nil {
			return fmt.Errorf("create token: %w", err)
		}
		return output.Print(c.OutOrStdout(), t, func() error {
			if *quiet {
				_, err := fmt.Fprintln(c.OutOrStdout(), t.Token)
				return err
			}
			// The token goes to standard input, so ps shows it in neither rookery's arguments nor sudo's.
			_, err := fmt.Fprintf(c.OutOrStdout(), "rookery up --join %s --detach --token - <<<%s\n", t.Address, t.Token)
			fmt.Fprintf(c.ErrOrStderr(), "Paste this line on the next machine. The token is good for %s and for any "+
				"number of machines;\n`rookery token revoke %s` ends it sooner.\n", ago(expires), t.ID)
			return err
		})
	}
	return c
}

func tokenListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the tokens, without their secrets", Example: "  rookery token list"}
	c.RunE = showing(cli.OutputFlag(c), "list tokens", (*adminapi.Client).Tokens, printTokens)
	return c
}

func printTokens(out io.Writer, tokens []adminapi.TokenInfo) error {
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "ID\tAGE\tEXPIRES")
	for _, t := range tokens {
		left := "expired"
		if d := time.Until(t.Expires); d > 0 {
			left = "in " + ago(d)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", t.ID, ago(time.Since(t.Created)), left)
	}
	return w.Flush()
}

func tokenRevokeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID", Short: "Make a token useless", Args: cobra.ExactArgs(1),
		Aliases: []string{"rm", "remove", "delete"}, Example: "  rookery token revoke k3x9ab",
		RunE: withClient(func(c *cobra.Command, client *adminapi.Client, args []string) error {
			id := args[0]
			if token, err := cluster.ParseToken(id); err == nil { // its secret belongs in no URL and no log
				id = token.ID
			}
			if err := client.RevokeToken(c.Context(), id); err != nil {
				return fmt.Errorf("revoke token: %w", err)
			}
			fmt.Fprintf(c.OutOrStdout(), "token %s is revoked\n", id)
			return nil
		}),
	}
}
