package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func volumesCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{Use: "volumes", Short: "Where persistent volumes are, and how old their copies are", Args: cobra.NoArgs,
		Long: `Lists persistent volumes with the peer that has their files, and those that have copies. The age of a
copy is what would be lost if that peer died now. A copy that is outdated is not promoted by itself.
Data of deleted claims, and data that a volume went on without, is listed below them.`,
		RunE: func(c *cobra.Command, _ []string) error {
			client, err := dial()
			if err != nil {
				return err
			}
			all, err := client.Volumes(c.Context())
			if err != nil {
				return fmt.Errorf("list volumes: %w", err)
			}
			if asJSON {
				return json.NewEncoder(c.OutOrStdout()).Encode(all)
			}
			if err := printVolumes(c.OutOrStdout(), all, time.Now()); err != nil {
				return err
			}
			kept, err := client.Kept(c.Context())
			if err != nil {
				fmt.Fprintln(c.ErrOrStderr(), "Kept data cannot be listed:", err) // the peer may be of an earlier version
			} else if len(kept.Items) > 0 {
				fmt.Fprintln(c.OutOrStdout(), "\nKept data:")
				return printKept(c.OutOrStdout(), kept)
			}
			return nil
		}}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.AddCommand(volumesMoveCommand(), volumesExportCommand(), volumesImportCommand(),
		volumesPromoteCommand(), volumesKeptCommand(), volumesRestoreCommand(), volumesDiscardCommand())
	return c
}

func printVolumes(out io.Writer, all []admin.Volume, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "There are no volumes. A PersistentVolumeClaim makes one with the first pod that uses it.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "CLAIM\tVOLUME\tKIND\tSIZE\tPEER\tCOPIES")
	for _, v := range all {
		var copies []string
		for _, c := range v.Copies {
			switch {
			case c.Unknown != "":
				copies = append(copies, c.Peer+": not known ("+c.Unknown+")")
			case c.At == nil:
				copies = append(copies, c.Peer+": not yet")
			default:
				copies = append(copies, fmt.Sprintf("%s: %s old", c.Peer, max(now.Sub(*c.At), 0).Round(time.Second)))
			}
			if c.Outdated && c.At != nil {
				copies[len(copies)-1] += " (outdated)"
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", orDash(v.Claim), v.Name, v.Kind, resource.NewQuantity(v.Bytes, resource.BinarySI), orDash(v.Peer), orDash(strings.Join(copies, ", ")))
	}
	for _, v := range all {
		if v.Waits != "" {
			fmt.Fprintf(w, "\n%s %s\n", orDash(v.Claim), v.Waits)
		}
	}
	return w.Flush()
}
