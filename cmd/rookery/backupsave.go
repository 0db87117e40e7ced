package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/save"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// saveOptions are the flags of `backup save`.
type saveOptions struct {
	keyFile, secretsKeys string
	volumes              []string
	restic               bool
	namespaces           *cli.Namespaces
	output               *cli.Output
}

func backupSaveCommand() *cobra.Command {
	c := &cobra.Command{Use: "save DIRECTORY|s3://BUCKET/PREFIX", Short: "Make a backup now",
		Args: oneArgumentBesideVolumes,
		Long: `Saves the whole site in one file: its objects, identity and keys, the files of all volumes, and the
images that no registry has. Pods keep running. The file is encrypted with --key-file, or else with
the key of 'rookery backup schedule', and is read back as by 'rookery backup verify'.`,
		Example: `  rookery backup save /mnt/usb
  rookery backup save /mnt/usb --key-file /root/backup.key
  rookery backup save /mnt/usb --volumes=shop/data,shop/photos
  rookery backup save /mnt/nas/rookery --restic`}
	o := &saveOptions{namespaces: cli.NamespaceFilter(c), output: cli.OutputFlag(c)}
	c.RunE = func(c *cobra.Command, args []string) error { return o.run(c, args[0]) }
	f := c.Flags()
	f.StringVar(&o.keyFile, "key-file", "", keyFileUsage+" (default: the schedule's key)")
	f.StringVar(&o.secretsKeys, "secrets-keys", "auto", "accepted for the scripts of earlier versions")
	f.Lookup("secrets-keys").Hidden = true
	f.StringSliceVar(&o.volumes, "volumes", []string{take.AllVolumes},
		"save the files of only these claims (=[NAMESPACE/]NAME,…), and no images")
	f.Lookup("volumes").NoOptDefVal = take.AllVolumes
	f.BoolVar(&o.restic, "restic", false,
		"send what changed in the volumes to the site's restic repository, instead of putting their files into the backup")
	f.Lookup("namespace").Usage = "save the volumes of only this namespace, and no images; objects are saved of all"
	return c
}

func (o *saveOptions) run(c *cobra.Command, target string) error {
	request, err := o.request(c, target)
	if err != nil {
		return err
	}
	client, err := dialVolumes()
	if err != nil {
		return err
	}
	if request.Key == nil {
		if request.Key, err = scheduleKey(c.Context(), client.Client); err != nil {
			return err
		}
	}
	if o.restic {
		request.Restic = client
	}
	ctx, stop := untilHangup(c.Context())
	defer stop()
	out := c.OutOrStdout()
	if o.output.Structured() {
		out = c.ErrOrStderr() // what has to be known of the keys is said in any case
	}
	progress := &meter{errOut: c.ErrOrStderr()}
	saved, err := save.Saver{Cluster: client, Out: progress.around(out), Progress: progress.watch}.Save(ctx, request)
	if progress.end(); err != nil {
		return err
	}
	fmt.Fprintf(out, "The cluster is saved in %s, as %s.\n", target, saved.Name)
	o.describeSaved(saved.Backup, request.Key, out)
	describeReadBack(saved, request.Key, out)
	report := reportOn(saved.Backup)
	if saved.Contents != nil {
		report = reportOnProof(saved.Contents, saved.Lacking())
	}
	report.Name, report.Encrypted, report.OpenedWith = saved.Name, true, ""
	return errors.Join(o.output.Print(c.OutOrStdout(), report, func() error { return nil }), saved.Lacking())
}

// request is what the flags ask for.
func (o *saveOptions) request(c *cobra.Command, target string) (r save.Request, err error) {
	if !slices.Contains([]string{"auto", "yes", "true"}, o.secretsKeys) {
		return r, errors.New("every backup is encrypted and has the keys of Secrets: leave out --secrets-keys")
	}
	r.To = target
	if r.Key, err = keyFrom(o.keyFile); err != nil {
		return r, err
	}
	claims, err := volumesFlag(c, o.volumes)
	if err != nil {
		return r, err
	}
	warnOfBorrowed(c, o.namespaces.Only())
	r.Named, r.Images = claims, slices.Contains(claims, take.AllVolumes) && o.namespaces.Only() == ""
	r.Volumes = func(all []inventory.Volume) ([]backup.Volume, error) {
		all = slices.DeleteFunc(all, func(v inventory.Volume) bool { return !hasClaim(o.namespaces, v.Claim) })
		if len(all) == 0 && o.namespaces.Only() != "" {
			return nil, fmt.Errorf("namespace %s has no volumes: `rookery volumes` lists them all", o.namespaces.Only())
		}
		return take.VolumesOf(claims, volumes.ForBackup(all))
	}
	return r, nil
}

// scheduleKey returns the key of the site's schedule. It refuses a passphrase that no user has seen.
func scheduleKey(ctx context.Context, client *adminapi.Client) (*backup.Key, error) {
	keys, err := client.BackupKeys(ctx)
	switch {
	case peerhttp.Status(err) == http.StatusConflict:
		return nil, fmt.Errorf("nothing was saved: %w; or give --key-file FILE, with a passphrase of your own",
			backup.ErrNoKey)
	case err != nil:
		return nil, fmt.Errorf("get the schedule's key, since there is no --key-file: %w", err)
	case keys.Unshown:
		return nil, errors.New("nothing was saved, because only the cluster has the passphrase of its backups: " +
			"run `rookery backup schedule --show-key` and keep it elsewhere, or give --key-file FILE")
	}
	return backup.ParseKey(keys.Key, "the schedule's key")
}

// volumesFlag returns the values of --volumes with each claim as NAMESPACE/NAME.
func volumesFlag(c *cobra.Command, values []string) ([]string, error) {
	claims := slices.Clone(values)
	for i, value := range values {
		if value == take.AllVolumes {
			continue
		}
		namespace, name, err := claimArgument(c, value)
		if err != nil {
			return nil, err
		}
		claims[i] = namespace + "/" + name
	}
	return claims, nil
}

// oneArgumentBesideVolumes is the check of arguments for a command with --volumes, whose value needs an equals sign.
func oneArgumentBesideVolumes(c *cobra.Command, args []string) error {
	if len(args) > 1 && c.Flags().Changed("volumes") {
		return fmt.Errorf("there are %d arguments instead of one: write claims with an equals sign and commas, "+
			"as in --volumes=shop/data,shop/photos", len(args))
	}
	return cobra.ExactArgs(1)(c, args)
}

// describeSaved says what has to be known of a backup that has just been made.
func (o *saveOptions) describeSaved(b *backup.Backup, key *backup.Key, out io.Writer) {
	if fmt.Fprintf(out, "It is encrypted with %s.\n", key); o.keyFile == "" {
		fmt.Fprintln(out, "That is the schedule's key: `rookery backup schedule --show-key` prints it.")
	}
	if b.Island {
		fmt.Fprintln(out, "There is no quorum: what other peers have written last may be missing.")
	}
}

// describeDoubts warns of the volumes that were saved during an update or a restore.
func describeDoubts(b *backup.Backup, out io.Writer) {
	if doubts := b.Doubts(); len(doubts) > 0 {
		fmt.Fprintf(out, "Warning: %s.\nPrefer an earlier or a later backup for that data.\n",
			strings.Join(doubts, ".\nWarning: "))
	}
}

// describeReadBack says what has been proved of a backup that has just been made.
func describeReadBack(saved *save.Saved, key *backup.Key, out io.Writer) {
	if saved.Contents == nil {
		fmt.Fprintln(out, "Not verified: the file may not be read from here. Run `rookery backup verify` where it may.")
		return
	}
	describeProof(saved.Contents, out)
	if key.Public() {
		fmt.Fprintln(out, "Not verified: that you have the secret key. "+
			"`rookery backup verify FILE --key-file SECRET-KEY` tries it.")
	}
}
