package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/save"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// listedBackup is a row of `backup list`.
type listedBackup struct {
	Name   string    `json:"name"`
	Bytes  int64     `json:"bytes"`
	Stored time.Time `json:"stored"`
	// Incomplete: it lacked a volume or files when it was made.
	Incomplete bool `json:"incomplete,omitempty"`
	// Damaged: the schedule has not read it back as it was written.
	Damaged bool `json:"damaged,omitempty"`
	// Foreign: another cluster has made it, or a copy of this one. Only the site's own list tells.
	Foreign bool `json:"foreign,omitempty"`
}

func backupListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [DIRECTORY|s3://BUCKET/PREFIX]", Aliases: []string{"ls"}, Short: "List backups",
		Args: cobra.MaximumNArgs(1),
		Long: "Lists the backups at the destination of the site's schedule.\n" +
			"With a directory or an S3 bucket, it lists those there, and needs no cluster.\n" + buckets,
		Example: `  rookery backup list /mnt/usb
  rookery backup list 's3://backups/site?endpoint=https://nas:9000' -o json`}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		store, all, err := listBackups(c.Context(), args)
		if err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), all, func() error { return printBackups(c.OutOrStdout(), store, all) })
	}
	return c
}

// listBackups returns those at the address in args, or else the site's, the oldest first.
func listBackups(ctx context.Context, args []string) (store string, all []listedBackup, err error) {
	if len(args) > 0 {
		all, err = listBackupsAt(ctx, args[0])
		return args[0], all, err
	}
	var site struct {
		To, Error string
		Items     []listedBackup
	}
	client, err := dial()
	if err == nil {
		err = peerhttp.At(client.Base, client.HTTP).Call(ctx, http.MethodGet, adminwire.Prefix+"backups", nil, &site)
	}
	switch slices.Reverse(site.Items); {
	case site.Error != "":
		err = fmt.Errorf("list %s: %s", site.To, site.Error)
	case err == nil && site.To == "":
		err = errors.New("the peer knows no destination of backups: name a directory or a bucket, or see `rookery backup schedule`")
	}
	return site.To, site.Items, err
}

func listBackupsAt(ctx context.Context, address string) (all []listedBackup, _ error) {
	store, err := blobstore.Open(address)
	if err != nil {
		return nil, err
	}
	files, incomplete, err := save.ListIn(ctx, store)
	if err != nil {
		return nil, err
	}
	beside, err := store.List(ctx)
	for _, f := range files {
		marker := backup.DamageMarker(f.Name)
		all = append(all, listedBackup{Name: f.Name, Bytes: f.Bytes, Stored: f.At, Incomplete: incomplete[f.Name],
			Damaged: slices.ContainsFunc(beside, func(other blobstore.File) bool { return other.Name == marker })})
	}
	return all, err
}

func printBackups(out io.Writer, store string, all []listedBackup) error {
	if len(all) == 0 {
		_, err := fmt.Fprintf(out, "There are no backups in %s.\n", store)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tSIZE\tAGE")
	for _, f := range all {
		size, note := units.BytesSize(float64(f.Bytes)), ""
		if f.Damaged {
			note = "\tDAMAGED: use another; `rookery backup verify` says what is intact"
		} else if f.Foreign {
			note = "\tof another cluster, or of a restored copy of this one"
		} else if f.Incomplete {
			note = "\tincomplete: `rookery backup verify` says what it lacks"
		}
		fmt.Fprintf(w, "%s\t%s\t%s%s\n", f.Name, size, ago(time.Since(f.Stored)), note)
	}
	return w.Flush()
}

func backupInspectCommand() *cobra.Command {
	var keyFile string
	c := &cobra.Command{Use: "inspect FILE|s3://BUCKET/FILE", Short: "Read a backup to its end, and say what is in it",
		Args:    cobra.ExactArgs(1),
		Long:    "Says of which cluster a backup is, when it was made, and which volumes and images it has. It needs no cluster.",
		Example: `  rookery backup inspect /mnt/usb/rookery-5f3a9c01-20261220-030000.tar.zst.age --key-file backup.key`}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		file, err := backupFile(args[0], keyFile, &meter{errOut: c.ErrOrStderr()})
		if err != nil {
			return err
		}
		b, err := file.Scan(c.Context())
		if err != nil {
			return err
		}
		return output.Print(c.OutOrStdout(), reportOn(b), func() error {
			var keys []string
			for _, v := range b.Volumes {
				keys = append(keys, v.Claim)
			}
			b.SetAliases(askAliases(keys...)) // a scan decodes no claims
			return describeBackup(b, c.OutOrStdout())
		})
	}
	c.Flags().StringVar(&keyFile, "key-file", "", keyFileUsage)
	return cli.Local(c)
}

func describeBackup(b *backup.Backup, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range [][2]string{
		{"Cluster", b.Cluster},
		{"Made", fmt.Sprintf("%s, %s ago", b.Made.Format(time.RFC3339), ago(time.Since(b.Made)))},
		{"By", "rookery " + b.Version},
		{"Peers", strings.Join(b.Peers, ", ")}, {"Revision", fmt.Sprint(b.Revision)},
		{"State", units.BytesSize(float64(b.StateBytes))},
	} {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
	if b.OpenedWith != "" {
		fmt.Fprintf(w, "Opened with\t%s\n", b.OpenedWith)
	}
	if len(b.SecretsKeys) > 0 {
		where := "encrypted; their keys are in the backup"
		if len(b.Keys) == 0 {
			where = "encrypted; their keys are NOT in the backup: " + strings.Join(b.SecretsKeys, ", ")
		}
		fmt.Fprintf(w, "Secrets\t%s\n", where)
	}
	if b.Restic != nil && b.Restic.Address != "" {
		fmt.Fprintf(w, "Files of volumes\tin the restic repository %s\n", b.Restic.Address)
	}
	for _, image := range b.Images.Restorable() {
		fmt.Fprintf(w, "Image\t%s\n", image)
	}
	if b.Island {
		fmt.Fprintln(w, "Without quorum\twhat other peers had written last may be missing")
	}
	if err := w.Flush(); err != nil {
		return err
	}
	describeDoubts(b, out)
	return describeVolumes(b.Volumes, out)
}

func describeVolumes(all []backup.Volume, out io.Writer) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "\nCLAIM\tVOLUME\tFILES")
	for _, v := range all {
		files := units.BytesSize(float64(v.Bytes))
		if v.Snapshot != "" {
			files += fmt.Sprintf(", in snapshot %.8s", v.Snapshot)
		}
		if v.Damaged != "" {
			files += ", except the damaged " + v.Damaged
		}
		if v.Lacks != "" {
			files = "missing: " + strings.ReplaceAll(v.Lacks, "\n", "; ")
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", v.Shown(), v.Name, files)
	}
	return w.Flush()
}
