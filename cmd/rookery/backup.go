package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/restore"
	"github.com/rundigitalplatform/rookery/blobstore"
	"github.com/rundigitalplatform/rookery/cmd/rookery/cli"
	"github.com/rundigitalplatform/rookery/peer"
)

const (
	keyFileUsage     = "file with a passphrase, or a key of age-keygen"
	secretsKeysUsage = "file with the keys of Secrets, where the backup does not have them"
)

// backupConfig is where the leader keeps backups.
type backupConfig struct {
	To      string
	Every   time.Duration
	Keep    int
	KeyFile string
	// SecretsKeys is a peer.SecretsKeys, or "auto".
	SecretsKeys string
	Volumes     bool

	Restic, ResticPasswordFile string
	ResticAppendOnly           bool
}

func (c *backupConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.To, "backup-to", "", "where the leader keeps backups of the cluster's state: a directory, such as an NFS mount that every peer has, or s3://BUCKET/PREFIX; the same on every peer")
	f.Var(cli.DurationOrZero(&c.Every, 24*time.Hour), "backup-every", "how often it makes one, such as 6h or 1d")
	f.IntVar(&c.Keep, "backup-keep", 7, "how many there are; the oldest are deleted, and none that was made by hand")
	f.StringVar(&c.KeyFile, "backup-key-file", "", "file with the passphrase, or the public key of age-keygen, that encrypts them")
	f.StringVar(&c.SecretsKeys, "backup-secrets-keys", "auto", "whether the keys of Secrets are in backups: auto (in encrypted ones), yes, or no (you keep them elsewhere)")
	f.BoolVar(&c.Volumes, "backup-volumes", false, "save the files of all volumes, too")
	f.StringVar(&c.Restic, "backup-restic", "", "restic repository that gets the files of all volumes, so that only what "+
		"changed is sent: a directory that every peer has, s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH or "+
		"rest:https://HOST/PATH; the same on every peer")
	f.StringVar(&c.ResticPasswordFile, "backup-restic-password-file", "", "file with the password of that repository")
	f.BoolVar(&c.ResticAppendOnly, "backup-restic-append-only", false, "never forget or prune in that repository")
}

func (c *backupConfig) backups() (peer.Backups, error) {
	out := peer.Backups{To: c.To, Every: c.Every, Keep: c.Keep, Volumes: c.Volumes}
	var err error
	if out.Restic, err = c.restic(); err != nil || c.To == "" {
		return out, err
	}
	if out.SecretsKeys, err = secretsKeysIn(c.SecretsKeys); err != nil {
		return out, fmt.Errorf("backup-secrets-keys: %w", err)
	}
	if c.Every < time.Minute || c.Keep < 1 {
		return out, errors.New("backup-every has to be a minute at least, and backup-keep 1")
	}
	if _, err := blobstore.Open(c.To); err != nil {
		return out, fmt.Errorf("backup-to: %w", err)
	}
	key, err := keyFrom(c.KeyFile)
	out.Key = key
	return out, err
}

// secretsKeysIn reads where the keys of Secrets are to be.
func secretsKeysIn(text string) (peer.SecretsKeys, error) {
	switch text {
	case "auto":
		return peer.KeysAuto, nil
	case "yes", "true": // YAML takes yes for true
		return peer.KeysInside, nil
	case "no", "false":
		return peer.KeysApart, nil
	}
	return "", fmt.Errorf("%q is none of auto, yes and no", text)
}

// keyFrom reads a key; nil if there is no file.
func keyFrom(path string) (*backup.Key, error) {
	if path == "" {
		return nil, nil
	}
	return backup.ReadKey(path)
}

// backupFile is the backup at an address, whose reading shows on progress.
func backupFile(address, keyFile string, progress *meter) (restore.File, error) {
	key, err := keyFrom(keyFile)
	return restore.File{Address: address, Key: key, Progress: progress.watch}, err
}

func backupCommand() *cobra.Command {
	root := &cobra.Command{Use: "backup", Short: "Save the cluster, and restore it, a namespace or a claim",
		Long: `A backup has all objects of the cluster (Secrets too) and its identity: certificates, keys,
tokens. With its volumes it also has the images that no registry has, and is the whole site.

Where to keep it: a directory, or an S3 bucket.
` + buckets,
		Example: `  rookery backup schedule /mnt/nas/rookery
  rookery backup save /mnt/usb --volumes --key-file /root/backup.key
  rookery backup list /mnt/usb
  rookery backup restore /mnt/usb/rookery-5f3a9c01-20261220-030000.tar.zst --namespace shop`}
	root.AddCommand(backupScheduleCommand(), backupSaveCommand(), backupListCommand(), backupInspectCommand(),
		backupVerifyCommand(), backupRestoreCommand(), backupPromoteCommand(), cli.Local(backupKeysCommand()))
	return root
}
