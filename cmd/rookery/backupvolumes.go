package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/peer/admin"
)

// oneArgumentBesideVolumes is the check of arguments for a command with --volumes, whose value needs an equals sign.
func oneArgumentBesideVolumes(c *cobra.Command, args []string) error {
	if len(args) > 1 && c.Flags().Changed("volumes") {
		return fmt.Errorf("there are %d arguments instead of one: write claims with an equals sign and commas, "+
			"as in --volumes=shop/data,shop/photos", len(args))
	}
	return cobra.ExactArgs(1)(c, args)
}

// addVolumes has the files of the claims' volumes be read when the backup is written.
func addVolumes(ctx context.Context, client *admin.Client, b *backup.Backup, claims []string, out io.Writer) error {
	if len(claims) == 0 {
		return nil
	}
	all, err := client.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	if b.Volumes, err = peer.VolumesOf(claims, all); err != nil {
		return err
	}
	homes := map[string]string{}
	for _, v := range all {
		homes[v.Name] = v.Peer
	}
	b.Files = func(v backup.Volume) (io.ReadCloser, error) {
		fmt.Fprintf(out, "Saving the files of claim %s, from %s\n", v.Claim, orDash(homes[v.Name]))
		return client.ReadVolume(ctx, v.Name)
	}
	api, err := dialAPI()
	b.Deleted = func(v backup.Volume) (bool, error) {
		if slices.Contains(claims, v.Claim) { // it was asked for by name, so the backup fails without it
			return false, nil
		}
		return peer.VolumeDeleted(ctx, api, v.Name)
	}
	return err
}

func describeVolumes(all []backup.Volume, out io.Writer) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "\nCLAIM\tVOLUME\tFILES")
	for _, v := range all {
		files := resource.NewQuantity((v.Bytes+1023)>>10<<10, resource.BinarySI).String()
		if v.Lacks != "" {
			files = "missing: " + strings.ReplaceAll(v.Lacks, "\n", "; ")
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", v.Claim, v.Name, files)
	}
	return w.Flush()
}

// nextForVolumes says how the volumes of a cluster that has been restored get their files; fill is the command that has them
// take those in the backup.
func nextForVolumes(all []backup.Volume, fill string) string {
	var lack []string
	for _, v := range all {
		if v.Lacks != "" {
			lack = append(lack, v.Claim)
		}
	}
	text := ""
	if len(lack) < len(all) {
		text = "  Fill the volumes again:    " + fill + "\n"
	}
	switch {
	case len(all) == 0:
		text += "  Volumes have to come from their own archives: rookery volumes import\n"
	case len(lack) > 0:
		text += "  These volumes are not in the backup, and need archives of their own (rookery volumes import): " + strings.Join(lack, ", ") + "\n"
	}
	return text
}
