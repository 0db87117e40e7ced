package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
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
	Volumes bool

	Restic, ResticPasswordFile string
	ResticAppendOnly           bool
}

func (c *backupConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.To, "backup-to", "", "where the leader keeps backups: a directory, such as an NFS mount that every "+
		"peer has, or s3://BUCKET/PREFIX; the same on every peer")
	f.Var(cli.DurationOrZero(&c.Every, 24*time.Hour), "backup-every", "how often it makes one, such as 6h or 1d")
	f.IntVar(&c.Keep, "backup-keep", 7, "how many there are; the oldest are deleted, and none that was made by hand")
	f.StringVar(&c.KeyFile, "backup-key-file", "", "file with the passphrase, or the public key of age-keygen, that encrypts them; "+
		"without it the leader creates a passphrase")
	f.String("backup-secrets-keys", "auto", "has no effect: every backup has the keys of Secrets")
	f.BoolVar(&c.Volumes, "backup-volumes", true, "save the files of all volumes")
	f.StringVar(&c.Restic, "backup-restic", "", "restic repository that gets the files of all volumes, so that only what "+
		"changed is sent: a directory that every peer has, s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH or "+
		"rest:https://HOST/PATH; the same on every peer")
	f.StringVar(&c.ResticPasswordFile, "backup-restic-password-file", "", "file with the password of that repository")
	f.BoolVar(&c.ResticAppendOnly, "backup-restic-append-only", false, "never forget or prune in that repository")
}

func (c *backupConfig) backups() (schedule.Settings, error) {
	out := schedule.Settings{To: c.To, Every: c.Every, Keep: c.Keep, Volumes: c.Volumes}
	var err error
	if out.Restic, err = c.restic(); err != nil || c.To == "" {
		return out, err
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
		Long: `A backup is the whole site in one encrypted file: all objects, the cluster's identity and keys,
the files of its volumes, and the images that no registry has.

Where to keep it: a directory, or an S3 bucket.
` + buckets,
		Example: `  rookery backup schedule /mnt/nas/rookery
  rookery backup save /mnt/usb --key-file /root/backup.key
  rookery backup list /mnt/usb
  rookery backup restore /mnt/usb/site.tar.zst.age --key-file /root/backup.key --namespace shop`}
	root.AddCommand(backupScheduleCommand(), backupSaveCommand(), backupListCommand(), backupInspectCommand(),
		backupVerifyCommand(), backupRestoreCommand(), backupPromoteCommand(), cli.Local(backupKeysCommand()))
	return root
}
