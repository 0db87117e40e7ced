package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/wholesite"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/peer/routes/bundles"
)

// restoredFrom is a file in the data directory that names the backup from which this peer was made, so that a restore
// can go on when the machine is a peer already. It ends with restoredWhole when nothing is left to do.
type restoredFrom string

const restoredWhole = "whole\n"

var errNotWhole = errors.New("the site is not whole yet")

func restoredFromIn(dataDir string) restoredFrom {
	return restoredFrom(filepath.Join(dataDir, "restored-from"))
}

func nameOfBackup(b *backup.Backup) string { return fmt.Sprintln(b.Name(nil), b.Revision) }

func (f restoredFrom) note(b *backup.Backup, end string) error {
	return durable.Replace(string(f), []byte(nameOfBackup(b)+end))
}

// read is "" for a peer that was not restored.
func (f restoredFrom) read() (string, error) {
	text, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// asks tells whether a person is asked what --all says.
func (o *restoreOptions) asks(c *cobra.Command) bool {
	return !o.all && !o.yes && atTerminal(c)
}

func atTerminal(c *cobra.Command) bool {
	return cli.IsTerminal(c.InOrStdin()) && cli.IsTerminal(c.OutOrStdout())
}

// planSite says what the restore of the whole site writes. The plan is nil if only the state is wanted.
func (o *restoreOptions) planSite(c *cobra.Command, b *backup.Backup, keys []keyring.Key) (*wholesite.Plan, error) {
	if !o.all && !o.asks(c) {
		return nil, nil
	}
	plan, err := wholesite.NewPlan(c.Context(), b, wholesite.Options{
		DataDir: dataDir(), SecretsKeys: keys, Reviewed: !o.all, Rehearsal: o.rehearse,
		CreatesPool: func(dir string) error { return rehearsal.NotePool(dataDir(), dir) },
	})
	if err == nil {
		err = plan.Describe(c.OutOrStdout())
	}
	if err != nil {
		return nil, err
	}
	if describeGaps(plan.Contents, c.OutOrStdout()); plan.Lacking() != nil {
		fmt.Fprintf(c.OutOrStdout(), "Warning: %s.\n", strings.ReplaceAll(plan.Lacking().Error(), "\n", ".\nWarning: "))
	}
	if o.rehearse {
		describeRehearsal(o.rehearsal, c.OutOrStdout())
	}
	if cli.Confirm(c, o.all, "Start this peer, and bring all of that back? With no, only the cluster's state is restored.") != nil {
		return nil, context.Cause(c.Context())
	}
	return plan, nil
}

// again is the command that goes on with this restore; without all, it asks.
func (o *restoreOptions) again(all bool) string {
	var flags []string
	if all {
		flags = append(flags, "--all")
	}
	if o.rehearse {
		flags = append(flags, "--rehearse")
	}
	if o.allowEgress {
		flags = append(flags, "--allow-egress")
	}
	if o.keysFrom != "" {
		flags = append(flags, fmt.Sprintf("--secrets-keys '%s'", o.keysFrom))
	}
	if o.withoutSecrets {
		flags = append(flags, "--without-secrets")
	}
	return o.command(strings.Join(flags, " "))
}

// restoreSite does all that follows the state.
func restoreSite(ctx context.Context, o *restoreOptions, plan *wholesite.Plan, file restore.File, out io.Writer) error {
	unwritten := plan.WriteFiles()
	peer, err := o.startPeer(ctx, file, out)
	if err == nil {
		err = plan.Run(ctx, peer)
		if o.rehearse && ctx.Err() == nil { // it is never noted as whole, so the same command judges again
			return o.judgeRehearsal(ctx, plan, peer, errors.Join(unwritten, err), out)
		}
	}
	if err := errors.Join(unwritten, err); err != nil {
		return fmt.Errorf("%w\n%w; this goes on with what is left:\n  %s", err, errNotWhole, o.again(o.all))
	}
	if err := restoredFromIn(dataDir()).note(plan.Backup, restoredWhole); err != nil {
		return err
	}
	plan.DescribeLeftOut(out)
	_, err = fmt.Fprintf(out, `The site is back on %s, and its pods start. rookery status shows them.
  Add the other machines:    rookery peers add USER@HOST…   (or rookery token create)
  They get copies of the volumes and images, and their share of the pods; those with live folders stay here.
`, peer.Name)
	return err
}

// startPeer starts this machine's daemon unless it runs, and returns when that serves.
func (o *restoreOptions) startPeer(ctx context.Context, file restore.File, out io.Writer) (none wholesite.Peer, _ error) {
	pid, err := daemon.Running(dataDir())
	if err != nil {
		return none, err
	}
	if pid == 0 {
		start, err := startCommand(ctx)
		if err != nil {
			return none, err
		}
		fmt.Fprintln(out, "Starting the peer:", filepath.Base(start.Path), strings.Join(start.Args[1:], " "))
		if start.Stdout, start.Stderr = out, out; start.Run() != nil {
			return none, cmp.Or(context.Cause(ctx), errors.New("the peer did not start: `rookery check` says what this machine lacks"))
		}
	}
	id, err := identity.Load(dataDir())
	if err != nil {
		return none, err
	}
	target.kubeconfig = id.KubeconfigPath() // KUBECONFIG may still name a machine that was lost
	client, err := dialVolumes()
	return wholesite.Peer{
		Name: id.Name(), API: client.api, Pools: client.Pools,
		Engine: func(ctx context.Context) (restore.Engine, error) { return engineOf(ctx, client, id.Name()) },
		Filler: func(on func(string) string) restore.Filler { return o.fillerOn(on, client, file, out) },
	}, err
}

// startCommand starts the service, if there is one and it would have this command's configuration.
func startCommand(ctx context.Context) (*exec.Cmd, error) {
	own := slices.ContainsFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, envPrefix) })
	if _, err := os.Stat("/run/systemd/system"); err == nil && !own && exec.CommandContext(ctx, "systemctl", "cat", "rookery").Run() == nil {
		return exec.CommandContext(ctx, "systemctl", "enable", "--now", "rookery"), nil
	}
	self, err := os.Executable()
	return exec.CommandContext(ctx, self, "up", "--detach"), err
}

// engineOf is this machine's.
func engineOf(ctx context.Context, client volumeClient, peer string) (restore.Engine, error) {
	engine := restore.Engine{Architecture: runtime.GOARCH}
	engine.Load = func(ctx context.Context, digests map[string][]string, archive io.Reader) error {
		return bundles.Client{Base: client.Base, HTTP: client.HTTP}.Load(ctx, peer, digests, archive)
	}
	list, err := client.Images(ctx)
	for _, image := range list.Images {
		if slices.Contains(image.Peers, peer) {
			engine.Has = append(append(engine.Has, image.ID), image.Names...)
		}
	}
	return engine, err
}
