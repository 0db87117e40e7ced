package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// stateUnchecked is said of a backup with [backup.Backup.StateUnchecked].
const stateUnchecked = "Not verified: that the objects are undamaged. The version that made this backup gave them " +
	"no checksum of their own."

func backupVerifyCommand() *cobra.Command {
	var keyFile, keysFrom string
	var repository resticOptions
	c := &cobra.Command{Use: "verify FILE|s3://BUCKET/FILE", Short: "Prove that a backup can be restored",
		Args: cobra.ExactArgs(1),
		Long: `Reads a backup as a restore does, and writes nothing: it checks all checksums, the cluster's
identity and its state, decrypts the Secrets, and reads every volume and image. It needs no
cluster. It lists what the site needs beside the backup, and fails if that is damaged or lacks a
volume or an image that it was to have. Volumes in a
restic repository are read by this machine's restic.`,
		Example: `  rookery backup verify /mnt/usb/rookery-5f3a9c01-20261220-030000.tar.zst.age --key-file backup.key
  rookery backup verify rookery-5f3a9c01-20261220-030000.tar.zst.age --key-file backup.key -o json`}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		keys, err := restore.ReadSecretsKeys(keysFrom)
		if err != nil {
			return err
		}
		file, err := backupFile(args[0], keyFile, &meter{errOut: c.ErrOrStderr()})
		if err != nil {
			return err
		}
		if err := repository.validate(); err != nil {
			return err
		}
		repository.keyFile, file.Restic = keyFile, repository.verify
		objects := projectdir.Objects{}
		contents, flaw := file.Verify(c.Context(), restore.Options{SecretsKeys: keys, Each: objects.Add})
		if contents == nil {
			return flaw
		}
		err = output.Print(c.OutOrStdout(), reportOnProof(contents, flaw), func() error {
			if describeOpened(contents.Backup, c.OutOrStdout()); keyFile != "" && contents.OpenedWith == "" {
				fmt.Fprintln(c.OutOrStdout(), "Not verified: the key of --key-file. The backup is not encrypted.")
			}
			out := c.OutOrStdout()
			describeProof(contents, out)
			for _, project := range objects.Projects() {
				for _, lack := range project.Lacks {
					fmt.Fprintln(out, printable.Line("Project "+project.Name+" would run, but its directory lacks "+lack+"."))
				}
				if omitted := project.Omitted(); omitted != "" {
					fmt.Fprintf(out, "Not in the backup, of the directory of project %s: %s.\n", project.Name, omitted)
				}
			}
			describeDoubts(contents.Backup, out)
			return nil
		})
		return errors.Join(withSalvageHint(flaw), err)
	}
	c.Flags().StringVar(&keyFile, "key-file", "", keyFileUsage)
	c.Flags().StringVar(&keysFrom, "secrets-keys", "", secretsKeysUsage)
	repository.flags(c.Flags())
	return cli.Local(c)
}

// withSalvageHint adds what to do to the error of a damaged backup.
func withSalvageHint(err error) error {
	if !errors.Is(err, backup.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w\nuse another copy if you have one; otherwise `rookery backup restore --salvage` restores "+
		"what is whole in this one", err)
}

// describeOpened says which kind of key opened a backup, if it needed one.
func describeOpened(b *backup.Backup, out io.Writer) {
	if b.OpenedWith != "" {
		fmt.Fprintf(out, "The backup was opened with %s.\n", b.OpenedWith)
	}
}

// describeProof says what reading a backup has proved, and what it has not.
func describeProof(c *restore.Contents, out io.Writer) {
	if c.StateUnchecked {
		fmt.Fprintln(out, stateUnchecked)
	} else {
		fmt.Fprintf(out, "Verified: the identity and the state of cluster %s are intact (objects: %d, Secrets decrypted: %d).\n",
			c.Cluster, c.Objects, c.Secrets)
	}
	for _, v := range c.Volumes {
		if v.Transient {
			fmt.Fprintf(out, "Not in the backup: the files of claim %s: %s.\n", v.Shown(), v.Lacks)
		}
		if v.Lacks != "" {
			continue
		}
		files, read := c.Files[v.Name]
		if !read && c.Restic != nil {
			fmt.Fprintf(out, "Not verified: the files of claim %s in restic. `rookery backup verify` reads them.\n", v.Shown())
			continue
		}
		data := units.BytesSize(float64(files.Bytes))
		fmt.Fprintf(out, "Verified: claim %s (files: %d, data: %s).\n", v.Shown(), files.Files, data)
		if v.Size > 0 && files.Bytes > v.Size {
			fmt.Fprintf(out, "Not verified: that it fits the claim's %s. "+
				"It does where sizes are not enforced, or on btrfs if files share their data.\n",
				resource.NewQuantity(v.Size, resource.BinarySI))
		}
	}
	if len(c.Locked) > 0 {
		fmt.Fprintf(out, "Not verified: Secrets whose keys are not in the backup (%d). "+
			"`rookery backup verify FILE --secrets-keys KEYS` tries your copy.\n",
			len(c.Locked))
	}
	for _, image := range c.Images.Restorable() {
		fmt.Fprintf(out, "Verified: image %s.\n", image)
	}
	if describeGaps(c, out); c.Complete() {
		fmt.Fprintln(out, "The whole site can be restored from this backup; it pulls its other images from their registries.")
	}
}

// describeGaps says what a backup was not to have.
func describeGaps(c *restore.Contents, out io.Writer) {
	for _, gap := range c.Gaps() {
		fmt.Fprintf(out, "Not in the backup: %s. %s.\n", gap.What, gap.Do)
	}
}
