package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// scheduleOptions are the flags of `backup schedule`.
type scheduleOptions struct {
	every                                time.Duration
	keep                                 int
	keyFile, restic, resticPasswordFile  string
	volumes, resticAppendOnly            bool
	on, off, now, reset, showKey, detach bool
	output                               *cli.Output
}

func backupScheduleCommand() *cobra.Command {
	c := &cobra.Command{Use: "schedule [DIRECTORY|PEER:DIRECTORY|s3://BUCKET/PREFIX]", Args: cobra.MaximumNArgs(1),
		Short: "Set up, change or show the scheduled backups of the whole site",
		Long: `Backs up all objects and volumes, encrypted: to a directory that every peer has mounted, to a disk
on one peer, or to a bucket. It tries the destination from every peer, and waits for the first
backup. Without --key-file it creates a passphrase: keep that outside the cluster.
Later, it changes only what you name. Alone, it shows the schedule.
` + buckets + " The cluster stores them.",
		Example: `  rookery backup schedule /mnt/nas/rookery
  rookery backup schedule h2:/mnt/usb --every 6h --keep 28
  rookery backup schedule --restic /mnt/nas/restic
  rookery backup schedule --show-key > backup.key`}
	o, f := &scheduleOptions{output: cli.OutputFlag(c)}, c.Flags()
	c.RunE = o.run
	f.Var(cli.Duration(&o.every, 24*time.Hour), "every", "the interval, such as 6h or 1d")
	f.IntVar(&o.keep, "keep", 7, "how many scheduled backups are kept")
	f.BoolVar(&o.volumes, "volumes", true, "save the files of all volumes")
	f.StringVar(&o.keyFile, "key-file", "", keyFileUsage)
	f.StringVar(&o.restic, "restic", "", "restic repository for incremental backups of volumes; none removes it")
	f.StringVar(&o.resticPasswordFile, "restic-password-file", "", "file with its password (default: the backups' passphrase)")
	f.BoolVar(&o.resticAppendOnly, "restic-append-only", false, "never forget or prune in that repository")
	f.BoolVar(&o.now, "now", false, "make the next scheduled backup now")
	f.BoolVarP(&o.detach, "detach", "d", false, "do not wait for the backup")
	f.BoolVar(&o.off, "off", false, "make no scheduled backups, and do not warn of that")
	f.BoolVar(&o.on, "on", false, "undo --off")
	f.BoolVar(&o.showKey, "show-key", false, "print the passphrase or key")
	f.BoolVar(&o.reset, "reset", false, "delete the schedule, but no backup, and print its key a last time")
	c.MarkFlagsMutuallyExclusive("on", "off")
	c.MarkFlagsMutuallyExclusive("show-key", "reset")
	c.MarkFlagsMutuallyExclusive("show-key", "output")
	return c
}

func (o *scheduleOptions) run(c *cobra.Command, args []string) error {
	change, err := o.change(c, args)
	if err != nil {
		return err
	}
	changes := !reflect.ValueOf(change).IsZero()
	if changes && (o.showKey || o.reset) {
		return errors.New("--show-key and --reset take no destination and no settings: run them alone")
	}
	client, err := dial()
	if err != nil {
		return err
	}
	var s adminwire.BackupSchedule
	switch {
	case o.showKey:
		return showBackupKeys(c.Context(), client, c.OutOrStdout(), c.ErrOrStderr())
	case o.reset:
		s, err = resetSchedule(c.Context(), client, c.ErrOrStderr())
	case changes:
		s, err = o.apply(c.Context(), client, change, c.ErrOrStderr())
	default:
		s, err = client.BackupSchedule(c.Context())
	}
	if err != nil {
		return err
	}
	return o.output.Print(c.OutOrStdout(), s, func() error { return printSchedule(c.OutOrStdout(), s) })
}

// given is value if its flag was set, else nil.
func given[T any](c *cobra.Command, flag string, value T) *T {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func (o *scheduleOptions) change(c *cobra.Command, args []string) (adminwire.BackupChange, error) {
	key, badKey := readKeyFile(o.keyFile)
	password, badPassword := readKeyFile(o.resticPasswordFile)
	change := adminwire.BackupChange{
		Every: given(c, "every", o.every), Keep: given(c, "keep", o.keep), Volumes: given(c, "volumes", o.volumes), Key: key,
		Restic: given(c, "restic", o.restic), ResticPassword: password,
		ResticAppendOnly: given(c, "restic-append-only", o.resticAppendOnly),
		Off:              cmp.Or(given(c, "off", o.off), given(c, "on", !o.on)), Now: o.now,
	}
	if o.restic == "none" {
		change.Restic = new("")
	}
	if len(args) > 0 {
		if change.To = blobstore.Qualify(strings.TrimSpace(args[0])); change.To == "" {
			return change, errors.New("the destination is empty: name a directory or a bucket")
		}
	}
	if strings.HasPrefix(change.To, "s3:") || strings.HasPrefix(o.restic, "s3:") {
		keys, err := blobstore.OwnKeys()
		if err != nil {
			return change, fmt.Errorf("read the keys of the bucket: %w", err)
		}
		change.AccessKey, change.SecretKey = keys.ID, keys.Secret
	}
	return change, cmp.Or(badKey, badPassword)
}

// readKeyFile returns nil for no path, and of a file without an end more than a peer takes.
func readKeyFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, 1<<20))
	if err == nil && strings.TrimSpace(string(data)) == "" {
		err = fmt.Errorf("%s is empty: write a passphrase into it", path)
	}
	return data, err
}

// apply changes the schedule, and waits for the backup that this has requested.
func (o *scheduleOptions) apply(ctx context.Context, client *adminapi.Client, change adminwire.BackupChange, out io.Writer) (
	adminwire.BackupSchedule, error) {
	s, err := client.BackupSchedule(ctx)
	if err != nil {
		return s, err
	}
	invented := !s.Site && change.To != "" && change.Key == nil
	if invented {
		change.Key = []byte(rand.Text() + "\n")
	}
	if s, err = client.ChangeBackupSchedule(ctx, change); err != nil {
		return s, err
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(out, "Warning:", printable.Line(warning))
	}
	if invented {
		fmt.Fprintf(out, "Keep this passphrase outside the cluster. If the cluster is lost, no backup opens without it:\n\n"+
			"  %s\n", change.Key)
	}
	if !s.Pending && !change.Now || o.detach {
		return s, nil
	}
	fmt.Fprintln(out, "The schedule is saved. Waiting for its backup, which continues if you press Ctrl-C.")
	for s.Pending && err == nil && backoff.Sleep(ctx, time.Second) {
		s, err = client.BackupSchedule(ctx)
	}
	if s.Flaw != "" {
		err = fmt.Errorf("the backup has failed or is incomplete: %s", s.Flaw)
	}
	return s, cmp.Or(err, ctx.Err())
}

// showBackupKeys prints the keys, and records that a user has seen a passphrase which the leader created.
func showBackupKeys(ctx context.Context, client *adminapi.Client, out, errOut io.Writer) error {
	keys, err := printBackupKeys(ctx, client, out, errOut)
	if err != nil || !keys.Unshown {
		return err
	}
	if _, err := client.ChangeBackupSchedule(ctx, adminwire.BackupChange{KeyShown: true}); err != nil {
		fmt.Fprintln(errOut, "Warning: `rookery status` will ask you again to keep this passphrase:", err)
	}
	return nil
}

// printBackupKeys writes the key file to out, and the keys that differ from it to errOut.
func printBackupKeys(ctx context.Context, client *adminapi.Client, out, errOut io.Writer) (adminwire.BackupKeys, error) {
	keys, err := client.BackupKeys(ctx)
	if err != nil {
		return keys, err
	}
	_, err = out.Write(keys.Key)
	for _, key := range keys.Earlier {
		fmt.Fprintf(errOut, "\nThe key of earlier backups:\n%s\n", bytes.TrimSpace(key))
	}
	if keys.ResticPassword != nil {
		fmt.Fprintf(errOut, "\nThe password of the restic repository:\n%s\n", bytes.TrimSpace(keys.ResticPassword))
	}
	return keys, err
}

// resetSchedule is also the cure for a schedule whose keys cannot be read.
func resetSchedule(ctx context.Context, client *adminapi.Client, out io.Writer) (adminwire.BackupSchedule, error) {
	if _, err := printBackupKeys(ctx, client, out, out); err == nil {
		fmt.Fprintln(out, "\nKeep the above for the existing backups. The cluster forgets it.")
	} else if peerhttp.Status(err) == 0 { // the peer has not answered
		return adminwire.BackupSchedule{}, err
	}
	return client.ResetBackupSchedule(ctx)
}

func printSchedule(out io.Writer, s adminwire.BackupSchedule) error {
	if s.Off {
		fmt.Fprintln(out, "Scheduled backups are off. `rookery backup schedule --on` undoes that.")
	}
	if s.To == "" {
		_, err := fmt.Fprintln(out, "Backups are not set up. Name a destination, as in `rookery backup schedule /mnt/nas/rookery`.")
		return err
	}
	volumes, newest := "not saved", "none yet"
	if s.Restic != "" {
		volumes = "saved by restic in " + s.Restic
	} else if s.Volumes {
		volumes = "saved"
	}
	if s.Pending {
		newest = "being made"
	} else if !s.Last.IsZero() {
		newest = ago(time.Since(s.Last)) + " ago"
	}
	if !s.Site {
		s.To += " (backup-to in this peer's configuration)"
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range [][2]string{
		{"To", s.To}, {"Every", cli.FormatDuration(s.Every)}, {"Keeps", fmt.Sprint(s.Keep)}, {"Volumes", volumes},
		{"Key", cmp.Or(s.Key, "none yet")}, {"Newest", newest}, {"Problem", s.Flaw},
	} {
		if row[1] != "" {
			fmt.Fprintf(w, "%s\t%s\n", row[0], printable.Line(row[1]))
		}
	}
	return w.Flush()
}
