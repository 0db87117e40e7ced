package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/node/podlogs"
	"github.com/rundigitalplatform/rookery/peer/reset"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

func resetCommand() *cobra.Command {
	var cfg config
	var yes bool
	var grace time.Duration
	c := &cobra.Command{Use: "reset", Short: "Make this machine what it was before it became a peer", Args: cobra.NoArgs,
		Example: `  sudo rookery down && sudo rookery reset
  # In a script
  sudo rookery reset --yes`,
		Long: `Ends the pods of this machine, takes their network away, and deletes the data directory, with
the persistent volumes in it. Images, the configuration and the program stay. The live folders
of Compose projects get their data first.

Move away first what is to go on: 'rookery drain NAME --off --ignore-daemonsets --delete-emptydir-data'.
Then stop rookery, and run this. Afterwards 'rookery peers remove NAME', on another peer,
takes the machine out of the cluster.`,
		RunE: func(c *cobra.Command, _ []string) error {
			path, explicit := configPath()
			unread := load(c.Flags(), path, explicit, os.Environ())
			out, dir := c.OutOrStdout(), cfg.DataDir
			if err := cmp.Or(needsRoot("reset", dir, os.Geteuid()), unread); err != nil {
				return err
			}
			if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && cfg.footprint() == nil {
				fmt.Fprintf(out, "This machine is not a peer: there is no %s.\n", dir)
				return nil
			}
			settings, unlock, err := cfg.stopped(grace, c.ErrOrStderr())
			if err != nil {
				return err
			}
			defer unlock()
			copied, err := rehearsal.Read(dir)
			if err != nil {
				return err
			}
			if !yes && copied != nil {
				fmt.Fprintf(out, "This ends the rehearsal and its pods, and deletes %s. The real site is not touched.\n",
					strings.Join(append([]string{dir}, copied.Pools...), " and "))
			} else if !yes {
				warnOfReset(out, dir)
			}
			if err := cli.Confirm(c, yes, "Do you want that?"); err != nil {
				return err
			}
			next := "If its cluster still runs, run `rookery peers remove` with its name on another peer."
			if copied != nil { // a peer of the real site may have its name
				settings.DeletePools = copied.Pools
				next = "The rehearsal has ended, and nothing is to be done on the real site. The projects' directories " +
					"stay on this machine: delete them before the next rehearsal."
			} else if cluster.IsClone(dir) {
				next = "Its original keeps the name: join with another --name."
			}
			if err := (&storage{dir: dir}).leavePulls(); err != nil {
				settings.Log.Warn("after a new start, pulled images count as loaded by hand, and go into backups", "err", err)
			}
			if err := reset.Run(c.Context(), settings); err != nil {
				return fmt.Errorf("%w; then run this again", err)
			}
			if err := cfg.removeFootprint(); err != nil {
				return fmt.Errorf("%w; then run this again", err)
			}
			fmt.Fprintln(out, "This machine is not a peer any more.", next)
			return nil
		}}
	cfg.flags(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) {
		f.Hidden = !slices.Contains([]string{"data-dir", "podman-socket", "pod-logs-dir"}, f.Name)
	})
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().Var(cli.DurationOrZero(&grace, 30*time.Second), "grace", "how long pods may take to end")
	cli.Group(c.Flags(), groupPeer, "pod-logs-dir")
	return c
}

// stopped says where the peer of this machine is, whose daemon must not run, and will not until unlock is called.
func (cfg *config) stopped(grace time.Duration, stderr io.Writer) (_ reset.Config, unlock func(), err error) {
	unlock, _, err = daemon.Lock(cfg.DataDir)
	if err != nil {
		return reset.Config{}, nil, fmt.Errorf("%w; stop it first: `systemctl disable --now rookery`, or `rookery down` without systemd", err)
	}
	defer func() {
		if err != nil {
			unlock()
		}
	}()
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	peer := reset.Config{DataDir: cfg.DataDir, Logs: podlogs.Dir(cfg.PodLogsDir), Grace: grace, Log: log}
	peer.Mount, peer.Out = embedded.Mount.Unpack, stderr
	votes, err := identity.IsWitness(cfg.DataDir)
	if last := cfg.footprint(); err != nil || votes || last != nil && last.Witness {
		return peer, unlock, err
	}
	engine, err := podman.New(podman.Config{Socket: cfg.PodmanSocket, Owner: "rookery", Logger: log, Handlers: cfg.Images.Handlers})
	if err != nil {
		return reset.Config{}, nil, err
	}
	peer.Engine = engine
	return peer, unlock, nil
}

// warnOfReset says what will be gone.
func warnOfReset(out io.Writer, dir string) {
	fmt.Fprintf(out, "This ends the pods of this machine and deletes %s", dir)
	switch table, err := contents.Read(filepath.Join(dir, "volumes")); {
	case err == nil && len(table.Volumes) == 0:
		fmt.Fprintln(out, ".")
	case err != nil:
		fmt.Fprintf(out, ",\nwith any persistent volumes in it (`rookery pools extract %s` lists them).\n", alias.Quote(dir))
	default:
		fmt.Fprintln(out, ",\nwith these persistent volumes (`rookery volumes` on another peer shows who else has them):")
		for _, v := range table.Volumes {
			if v.Role != contents.Snapshot {
				fmt.Fprintf(out, "  %s\n", v)
			}
		}
		fmt.Fprintf(out, "To keep their files, first run `rookery pools extract %s --to DIRECTORY`.\n", alias.Quote(dir))
	}
	fmt.Fprintln(out, "If `rookery status` on another peer shows no quorum now, start this one again and "+
		"run `rookery drain NAME --off` first.")
}
