package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func volumesExportCommand() *cobra.Command {
	var overwrite bool
	c := &cobra.Command{Use: "export [NAMESPACE/]CLAIM DIRECTORY|s3://BUCKET/PREFIX|FILE.tar.zst|-",
		Short: "Write the files of a volume into an archive elsewhere", Args: cobra.ExactArgs(2),
		Long: `Writes all files of a claim's volume into one archive: into a directory of this machine or an
S3 bucket (the name has the claim and the time), into a file with that name, or, with -, as
a plain tar file to the standard output. A file that exists is replaced only with --overwrite.

Pods keep running. The archive has the files as they were at one moment, or the command fails.
` + claimNames + "\n" + buckets,
		Example: `  rookery volumes export shop/data /mnt/usb
  rookery volumes export data 's3://backups/shop?endpoint=https://nas:9000' -n shop
  rookery volumes export data - -n shop | tar t`}
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, claim, err := claimArgument(c, args[0])
		if err != nil {
			return err
		}
		client, err := dialVolumes()
		if err != nil {
			return err
		}
		ctx, stop := untilHangup(c.Context())
		defer stop()
		// A claim that cannot be read fails the export below.
		if pvc, err := client.api.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, claim, metav1.GetOptions{}); err == nil {
			if status := folder.StatusOf(pvc); status.State == folder.Released {
				fmt.Fprintf(c.ErrOrStderr(), "Warning: these are the files as of `compose down`. Later changes are only in %q on %s.\n",
					status.Path, printable.Line(status.Peer))
			}
		}
		export, err := client.transfer().Export(ctx, namespace, claim)
		if err != nil {
			return err
		}
		progress := &meter{errOut: c.ErrOrStderr()}
		export.Files = progress.watch(shownKey(namespace+"/"+claim), usedBy(ctx, client.Client, export.Volume), export.Files)
		defer export.Files.Close()
		if args[1] == "-" {
			_, err := io.Copy(c.OutOrStdout(), export.Files)
			return err
		}
		address, name, err := export.Store(ctx, args[1], overwrite)
		if progress.end(); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "The files of claim %s are in %s, as %s.\n",
			lookup.Claim(ctx, client.api, namespace, claim), address, name)
		return err
	}
	claimNamespaceFlag(c)
	c.Flags().BoolVar(&overwrite, "overwrite", false, "replace FILE.tar.zst if it exists")
	return c
}

// usedBy is how many bytes a PersistentVolume takes, to estimate the time left; 0: that is not known.
func usedBy(ctx context.Context, client *adminapi.Client, volume string) int64 {
	all, err := client.Volumes(ctx)
	if err != nil {
		return 0 // the export does not depend on it
	}
	for _, v := range all {
		if v.Name == volume {
			return v.Used
		}
	}
	return 0
}
