package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// restoreOptions are the argument and the flags of `backup restore`.
type restoreOptions struct {
	file, keyFile  string
	keysFrom       string // a file with the keys of Secrets; "": there is none
	withoutSecrets bool
	salvage        bool
	peer           string // that gets the volumes
	restic         resticOptions

	all     bool     // the whole site, and not only its state
	name    string   // of the first peer; "": that of the configuration
	volumes []string // claims to fill after a whole cluster was restored

	rehearse, abandon bool
	allowEgress       bool
	timeout           time.Duration     // for the workloads of a rehearsal
	rehearsal         *rehearsal.Record // what the restore of a whole cluster has decided; nil: it makes the site

	namespace, claim, as      string
	aliases                   alias.Set // of the claims in the backup, once that is read
	emptyVolumes, yes, dryRun bool
	output                    *cli.Output
}

func backupRestoreCommand() *cobra.Command {
	o := &restoreOptions{}
	c := &cobra.Command{Use: "restore FILE|s3://BUCKET/FILE", Args: oneArgumentBesideVolumes,
		Short: "Bring back a namespace, a claim, or a whole cluster",
		Long: `Into a running cluster: --namespace brings back the objects and volumes of a namespace that are
missing, --claim one claim with its files. It shows what it will do, and asks. What exists is not
changed; --as restores a claim under another name. If it is cut off, run it again.

For a cluster that is lost: this machine, which must not be a peer, becomes the first one of
the same cluster. With --all, or a yes at the terminal, the peer is started and gets the images, the
volumes, and the Compose projects' directories with their live folders. It says first where it will
write, and replaces no file. If it is cut off, run it again. Then join the others as new peers.
Peers of the lost cluster that come back are refused: run 'rookery reset' there, and join them, too.

If the site still answers, nothing is changed. --rehearse then restores a copy that leaves the site alone,
and says what came back; it fails if something is missing. 'rookery backup promote' makes the copy the site.

Otherwise only the state is restored, and pods wait for their volumes. When rookery runs, --volumes
fills those.

An unencrypted backup of an earlier version has no keys of Secrets as a rule. Give what
'rookery backup keys' has printed then, or a copy of a peer's secrets-keys.yaml.`,
		Example: `  # a namespace, or one claim under another name, into the running cluster
  rookery backup restore site.tar.zst.age --key-file backup.key --namespace shop
  rookery backup restore site.tar.zst.age --key-file backup.key --claim shop/data --as monday
  # a lost site, on a new machine
  rookery backup restore site.tar.zst.age --key-file backup.key --all
  # practise that on a spare machine, while the site runs
  rookery backup restore site.tar.zst.age --key-file backup.key --rehearse`}
	c.RunE = func(c *cobra.Command, args []string) error {
		o.file, o.peer = args[0], peerArgument(o.peer)
		o.all = o.all || o.rehearse && !o.asks(c)
		for _, flag := range []string{"timeout", "allow-egress"} {
			if c.Flags().Changed(flag) && !o.rehearse {
				return fmt.Errorf("--%s is for --rehearse", flag)
			}
		}
		if err := o.validate(); err != nil {
			return err
		}
		if err := o.restic.validate(); err != nil {
			return err
		}
		progress := &meter{errOut: c.ErrOrStderr()}
		file, err := backupFile(o.file, o.keyFile, progress)
		switch {
		case err != nil:
			return err
		case o.part():
			return withSalvageHint(restorePart(c, o, file, progress))
		case len(o.volumes) > 0:
			return fillVolumes(c, o, file, progress)
		}
		_, isPeer := localKubeconfig()
		err = withSalvageHint(restoreCluster(c, o, file, progress.around(c.OutOrStdout())))
		if err != nil && isPeer && !errors.Is(err, errNotWhole) && !errors.Is(err, errRehearsalFailed) {
			err = fmt.Errorf("%w\n%s", err, o.partHint())
		}
		return err
	}
	o.flags(c)
	return c
}

// part tells whether a namespace or a claim is restored into a running cluster.
func (o *restoreOptions) part() bool { return o.namespace != "" || o.claim != "" }

// validate refuses the flags that do not go together.
func (o *restoreOptions) validate() error {
	part := o.part()
	switch {
	case o.as != "" && o.claim == "":
		return errors.New("--as is for --claim")
	case part && slices.ContainsFunc(o.volumes, func(claim string) bool { return claim != take.AllVolumes }):
		return errors.New("--namespace and --claim restore the files of their claims: leave out --volumes; " +
			"--claim NAMESPACE/NAME restores a single one")
	case o.output.Structured() && (o.all || o.rehearse):
		return errors.New("-o is not for --all: `rookery backup verify -o json` lists what a backup has and lacks")
	case o.output.Structured() && !o.dryRun:
		return errors.New("-o prints the plan of --dry-run: give that too, or leave out -o")
	case part:
	case o.dryRun && !o.all && !o.rehearse || o.emptyVolumes:
		return errors.New("--dry-run and --empty-volumes are for --namespace and --claim, and --dry-run for --all too; " +
			"`rookery backup verify` tries a whole backup")
	case len(o.volumes) > 0 && (o.keysFrom != "" || o.withoutSecrets):
		return errors.New("--volumes restores no Secrets: leave out --secrets-keys and --without-secrets")
	case o.peer != "" && len(o.volumes) == 0:
		return errors.New("--peer is for --volumes, --namespace and --claim")
	}
	return nil
}

func (o *restoreOptions) flags(c *cobra.Command) {
	f := c.Flags()
	o.output = cli.OutputFlag(c)
	f.Lookup("output").Usage = "with --dry-run: print the plan as table, json or yaml"
	f.StringVar(&o.keyFile, "key-file", "", keyFileUsage)
	f.StringVar(&o.keysFrom, "secrets-keys", "", secretsKeysUsage)
	f.BoolVar(&o.withoutSecrets, "without-secrets", false, "leave out the Secrets that cannot be read")
	f.StringVar(&o.peer, "peer", "",
		"the peer that gets the volumes (default: where the pod of each waits, or where it was)")
	f.BoolVar(&o.all, "all", false, "also start the peer, and restore images, volumes and the projects' directories")
	f.BoolVar(&o.rehearse, "rehearse", false, "restore all of a copy that does not act as the site, and say what came back")
	f.Var(cli.Duration(&o.timeout, 10*time.Minute), "timeout", "with --rehearse: how long workloads may take to be ready")
	f.BoolVar(&o.allowEgress, "allow-egress", false,
		"with --rehearse: let applications reach the LAN and the internet, with the site's real passwords")
	f.BoolVar(&o.abandon, "abandon", false, abandonUsage)
	f.StringVar(&o.name, "name", "", "this peer's name (default: that of the configuration, or the hostname)")
	f.StringSliceVar(&o.volumes, "volumes", nil,
		"fill the volumes of the restored cluster, which runs: all, or those of some claims (=[NAMESPACE/]NAME,…)")
	f.Lookup("volumes").NoOptDefVal = take.AllVolumes
	f.StringVarP(&o.namespace, "namespace", "n", "", "restore this namespace, with its volumes, into the running cluster")
	f.StringVar(&o.claim, "claim", "", "restore this claim ([NAMESPACE/]NAME), with its files, into the running cluster")
	f.StringVar(&o.as, "as", "", "with --claim: the name that it gets")
	f.BoolVar(&o.emptyVolumes, "empty-volumes", false, "create the claims whose files are not in the backup, empty")
	cli.DryRunFlag(c, &o.dryRun, "only show what --namespace, --claim or --all would do")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	f.BoolVar(&o.salvage, "salvage", false, "restore what is whole in a damaged backup")
	o.restic.flags(f)
	cli.Group(f, "The backup", "key-file", "secrets-keys", "without-secrets", "salvage", "restic", "restic-password-file")
	cli.Group(f, "Into a running cluster", "namespace", "claim", "as", "empty-volumes", "dry-run", "output", "yes")
	cli.Group(f, "A lost cluster", "all", "rehearse", "timeout", "allow-egress", "abandon", "name", "volumes")
	cli.Group(f, "Volumes", "peer")
	for _, other := range []string{"volumes", "namespace", "claim"} {
		for _, whole := range []string{"name", "all", "rehearse", "abandon"} {
			c.MarkFlagsMutuallyExclusive(whole, other)
		}
	}
	c.MarkFlagsMutuallyExclusive("rehearse", "abandon")
}

// command is how to restore from the same file with other flags.
func (o *restoreOptions) command(flags string) string {
	line := fmt.Sprintf("rookery backup restore '%s' %s", o.file, flags)
	if o.keyFile != "" {
		line += fmt.Sprintf(" --key-file '%s'", o.keyFile)
	}
	if o.salvage {
		line += " --salvage"
	}
	return line + o.restic.again()
}

// partHint is for who wants something back, and has asked for the restore of a lost cluster.
func (o *restoreOptions) partHint() string {
	return fmt.Sprintf("To bring a namespace or a claim back into a running cluster:\n  %s\n  %s",
		o.command("--namespace NAMESPACE"), o.command("--claim NAMESPACE/NAME [--as NEW-NAME]"))
}

// filler puts the files of the backup into the volumes of the cluster that client reaches.
func (o *restoreOptions) filler(client volumeClient, file restore.File, out io.Writer) restore.Filler {
	return o.fillerOn(func(string) string { return o.peer }, client, file, out)
}

// fillerOn is [restoreOptions.filler] with a peer for each volume.
func (o *restoreOptions) fillerOn(on func(volume string) string, client volumeClient, file restore.File, out io.Writer) restore.Filler {
	return restore.Filler{From: file, Out: out,
		Fill: func(ctx context.Context, volume string, files io.Reader) error {
			return client.transfer().Fill(ctx, volume, on(volume), files)
		},
		Restic: func(ctx context.Context, volume string, in backup.Repository, v backup.Volume) error {
			request, err := o.restic.restore(volume, in, v)
			if err != nil {
				return err
			}
			return client.transfer().FillBy(ctx, volume, on(volume), func() error { return client.RestoreFromRestic(ctx, request) })
		},
	}
}
