package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

func volumesImportCommand() *cobra.Command {
	var peer string
	c := &cobra.Command{Use: "import FILE|s3://BUCKET/FILE|- [NAMESPACE/]CLAIM",
		Short: "Fill a new volume with the files of an archive", Args: cobra.ExactArgs(2),
		Long: `Unpacks an archive that 'rookery volumes export' or tar has made into the volume of a claim.
The volume has to be empty, and no pod may use it yet: create the claim, import, then create
the pods. A claim that waits for its first pod gets its volume at once.
` + claimNames + "\n" + buckets,
		Example: `  rookery volumes import /mnt/usb/shop-data-20261220-100000.tar.zst data -n shop
  tar c -C /srv/photos . | rookery volumes import - shop/photos`}
	c.RunE = func(c *cobra.Command, args []string) error {
		peer = peerArgument(peer)
		namespace, claim, err := claimArgument(c, args[1])
		if err != nil {
			return err
		}
		file, size := io.NopCloser(c.InOrStdin()), blobstore.Size(c.InOrStdin())
		if args[0] != "-" {
			if file, size, err = transfer.Open(c.Context(), args[0]); err != nil {
				return err
			}
		}
		defer file.Close()
		progress := &meter{errOut: c.ErrOrStderr()}
		in := progress.watch(shownKey(namespace+"/"+claim), size, io.NopCloser(interruptible(c.Context(), file)))
		defer in.Close()
		archive, err := transfer.Decompress(in)
		if err != nil {
			return fmt.Errorf("read %s: %w", args[0], err)
		}
		isBackup, archive := backup.Recognize(archive)
		if isBackup {
			return fmt.Errorf("%s is a backup of a cluster, not the archive of a volume: "+
				"`rookery backup restore FILE --claim NAMESPACE/CLAIM` brings a claim back from it", args[0])
		}
		client, err := dialVolumes()
		if err != nil {
			return err
		}
		home, err := client.transfer().Import(c.Context(), archive, namespace, claim, peer)
		if progress.end(); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "Claim %s has the files of the archive.\n", lookup.Claim(c.Context(), client.api, namespace, claim))
		if home != peer {
			fmt.Fprintf(c.OutOrStdout(), "Its volume is on %s: --peer only places a volume that is not made yet.\n", home)
		}
		return nil
	}
	claimNamespaceFlag(c)
	c.Flags().StringVar(&peer, "peer", "", "the peer that gets a new volume (default: the one that answers)")
	return c
}
