package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func usersCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "users", Short: "List and manage the people who sign in to the console with a password",
		Long:    "In role bindings and in the audit log, the user NAME is called local:NAME.",
		Example: "  rookery users\n  rookery users add ann --role cluster-admin",
	}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var all []adminwire.User
		if err := callUsers(c, http.MethodGet, "", nil, &all); err != nil {
			return fmt.Errorf("list users: %w", err)
		}
		return output.Print(c.OutOrStdout(), all, func() error { return printUsers(c.OutOrStdout(), all) })
	}
	cli.AddList(c)
	c.AddCommand(usersAddCommand(), usersPasswordCommand(),
		usersRoleCommand("grant", "Give a user a role", "has"),
		usersRoleCommand("revoke", "Take a role from a user", "no longer has"), usersRemoveCommand())
	return c
}

func printUsers(out io.Writer, all []adminwire.User) error {
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tAGE\tROLES")
	for _, u := range all {
		var roles []string
		for _, role := range u.Roles {
			roles = append(roles, printable.Line(role.String()))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", u.Name, ago(time.Since(u.Created)), cmp.Or(strings.Join(roles, ", "), "none"))
	}
	return w.Flush()
}

func usersAddCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "add NAME", Short: "Add a user with a password and a role", Args: cobra.ExactArgs(1), SuggestFor: []string{"create"},
		Example: "  rookery users add ann --role cluster-admin\n  rookery users add bob --role edit -n shop",
	}
	role, password, query := roleFlags(c), passwordFlag(c), unconfinedFlag(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		u := adminwire.NewUser{Name: args[0], Role: *role}
		if u.Password, err = password(); err != nil {
			return err
		}
		return changeUser(c, http.MethodPost, query(), u, fmt.Sprintf("user %s is added, with the role %s", u.Name, role))
	}
	return c
}

func usersPasswordCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "password NAME", Short: "Set a user's password, sign their devices out and remove their passkeys", Args: cobra.ExactArgs(1),
		SuggestFor: []string{"passwd", "reset"}, Example: "  rookery users password ann",
	}
	password := passwordFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		typed, err := password()
		if err != nil {
			return err
		}
		return changeUser(c, http.MethodPut, "/"+url.PathEscape(args[0])+"/password", adminwire.NewPassword{Password: typed},
			"user "+args[0]+" has a new password, and is signed out")
	}
	return c
}

func usersRoleCommand(verb, short, has string) *cobra.Command {
	c := &cobra.Command{
		Use: verb + " NAME", Short: short, Args: cobra.ExactArgs(1),
		Example: "  rookery users " + verb + " bob --role view -n blog",
	}
	role, query := roleFlags(c), func() string { return "" }
	if verb == "grant" {
		query = unconfinedFlag(c)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return changeUser(c, http.MethodPost, "/"+url.PathEscape(args[0])+"/"+verb+query(), role,
			fmt.Sprintf("user %s %s the role %s", args[0], has, role))
	}
	return c
}

func usersRemoveCommand() *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Short: "Remove a user with their roles, and sign all their devices out", Args: cobra.ExactArgs(1),
		Aliases: []string{"rm", "delete"}, Example: "  rookery users remove bob",
		RunE: func(c *cobra.Command, args []string) error {
			return changeUser(c, http.MethodDelete, "/"+url.PathEscape(args[0]), nil, "user "+args[0]+" is removed")
		},
	}
}

func callUsers(c *cobra.Command, method, path string, body, into any) error {
	client, err := dial()
	if err != nil {
		return err
	}
	return peerhttp.At(client.Base, client.HTTP).Call(c.Context(), method, adminwire.UsersPath+path, body, into)
}

// changeUser sends a request, and prints done if it succeeds.
func changeUser(c *cobra.Command, method, path string, body any, done string) error {
	var changed adminwire.UserChange
	err := callUsers(c, method, path, body, &changed)
	if refusal, is := errors.AsType[*peerhttp.Refusal](err); is && refusal.Code == http.StatusPreconditionRequired {
		return fmt.Errorf("%s; or accept it with --unconfined", printable.Line(refusal.Error()))
	} else if err != nil {
		return err
	}
	if changed.Warning != "" {
		fmt.Fprintln(c.ErrOrStderr(), changed.Warning)
	}
	_, err = fmt.Fprintln(c.OutOrStdout(), strings.TrimSpace(done+"\n"+changed.Note))
	return err
}

func roleFlags(c *cobra.Command) *adminwire.Role {
	var role adminwire.Role
	c.Flags().StringVar(&role.Name, "role", "", "view, operator, edit, admin, cluster-admin or another ClusterRole (required)")
	c.Flags().StringVarP(&role.Namespace, "namespace", "n", "", "where the role applies (default: the whole cluster)")
	c.PreRunE = func(*cobra.Command, []string) error {
		if role.Name == "" {
			return errors.New("name a role: --role cluster-admin for an administrator, or such as --role edit -n NAMESPACE")
		}
		return nil
	}
	return &role
}

// unconfinedFlag explains confinement in the help of a verb that gives a role, and returns the query of its request.
func unconfinedFlag(c *cobra.Command) func() string {
	c.Long = "A role that runs pods in one namespace, such as edit, gives that namespace the Pod Security level " +
		"baseline. If its workloads need the machine, nothing is changed without --unconfined. In the whole cluster, " +
		"such a role always needs --unconfined."
	on := c.Flags().Bool("unconfined", false, "do not confine the namespace: the user can become root on every machine")
	return func() string { return fmt.Sprintf("?%s=%t", adminwire.Unconfined, *on) }
}

// passwordFlag returns what reads a new password: from the flag's file, or twice from the terminal.
func passwordFlag(c *cobra.Command) func() (string, error) {
	file := c.Flags().String("password-file", "", "file with the password in its first line, or - for standard input (default: ask)")
	return func() (string, error) {
		if *file != "" {
			return readPassphrase(c, *file)
		}
		if !cli.IsTerminal(os.Stdin) {
			return "", errors.New("there is no terminal to ask for the password: give --password-file")
		}
		first, err := askHidden(c, "New password")
		if err != nil {
			return "", err
		}
		again, err := askHidden(c, "The same again")
		if err == nil && again != first {
			err = errors.New("the two passwords differ, so nothing was changed")
		}
		return first, err
	}
}
