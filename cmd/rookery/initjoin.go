package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// formOfUp ends the help of `init` and `join`.
const formOfUp = `It takes every setting that 'rookery up --help' lists, and runs until it is told to stop, unless
--detach is given. Later, and after a reboot, 'rookery up' resumes the peer.`

func initCommand() *cobra.Command {
	var o upOptions
	c := cli.Local(&cobra.Command{
		Use: "init", Short: "Make a new cluster, with this machine as its first peer", Args: cobra.NoArgs,
		Example: `  sudo rookery init --detach
  # Then print what to type on each further machine
  sudo rookery token create`,
		Long: "This is 'rookery up' for a machine that is no peer yet. " + formOfUp,
		RunE: func(c *cobra.Command, _ []string) error { return o.run(c, o.cfg.canInit) },
	})
	o.flags(c.Flags())
	showOnly(c.Flags(), groupStart, groupPeer, groupCluster)
	return c
}

// canInit is an error if a start would not make a new cluster.
func (c *config) canInit() error {
	if len(c.Join) > 0 || c.Token != "" || c.Witness {
		return errors.New("`rookery init` makes a new cluster, and `join`, `token` or `witness` is set: " +
			"remove that from the flags, the environment and the configuration, or use `rookery join`")
	}
	id, err := c.existing()
	if id == nil || err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, foundedMark)); err == nil { // the last try was cut off
		return nil
	}
	return fmt.Errorf("this machine is a peer already: `rookery up` resumes it; %s", c.howToLeave())
}

func joinCommand() *cobra.Command {
	var o upOptions
	c := cli.Local(&cobra.Command{
		Use: "join ADDRESS", Short: "Make this machine a peer of the cluster at an address", Args: oneAddress,
		Example: `  # 'rookery token create' on any peer prints the address and the token
  sudo rookery join 192.168.1.10 --detach --token - <<<TOKEN
  # Only vote, as the third machine beside two
  sudo rookery join 192.168.1.10 --witness --detach --token - <<<TOKEN`,
		Long: "This is 'rookery up --join ADDRESS', where ADDRESS is HOST or HOST:PORT of any peer. " + formOfUp,
		RunE: func(c *cobra.Command, args []string) error {
			if err := c.Flags().Set("join", args[0]); err != nil {
				return err
			}
			return o.run(c, o.cfg.canJoin)
		},
	})
	o.flags(c.Flags())
	showOnly(c.Flags(), groupStart, groupPeer, groupJoining)
	c.Flags().Lookup("join").Hidden = true
	return c
}

func oneAddress(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if _, err := cluster.ParseToken(arg); err == nil {
			return errors.New("write --token before the token")
		}
	}
	if len(args) != 1 || strings.Trim(args[0], ", ") == "" { // without an address it would make a cluster
		return errors.New("name one peer, and give a --token; `rookery token create` there prints both")
	}
	return nil
}

// readToken replaces `--token -` by the token on standard input, where neither ps nor sudo's log shows it.
func (c *config) readToken(cmd *cobra.Command) (err error) {
	switch {
	case c.Token != "-":
		return nil
	case cli.IsTerminal(os.Stdin):
		c.Token, err = askHidden(cmd, "Join token")
	default:
		c.Token, err = cli.ReadText("-", interruptible(cmd.Context(), cmd.InOrStdin()))
	}
	if err == nil && strings.TrimSpace(c.Token) == "" {
		return errors.New("standard input has no token for `--token -`; `rookery token create` on a peer prints the whole line")
	}
	return err
}

// canJoin is an error unless this machine is no peer yet, or one of the token's cluster.
func (c *config) canJoin() error {
	id, err := c.existing()
	switch {
	case err != nil:
		return err
	case id == nil && c.Token == "":
		return errors.New("`rookery join` needs a --token; `rookery token create` on a peer prints one")
	case id == nil || c.hasTokenOf(id):
		return nil
	}
	return fmt.Errorf("this machine is a peer already: `rookery up` resumes it; %s", c.howToLeave())
}
