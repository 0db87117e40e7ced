package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/blobstore"
	"github.com/rundigitalplatform/rookery/cmd/rookery/daemon"
	"github.com/rundigitalplatform/rookery/keyring"
	"github.com/rundigitalplatform/rookery/peer"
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
}

func (c *backupConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.To, "backup-to", "", "where the leader keeps backups of the cluster's state: a directory, such as an NFS mount that every peer has, or s3://BUCKET/PREFIX; the same on every peer")
	f.DurationVar(&c.Every, "backup-every", 24*time.Hour, "how often it makes one")
	f.IntVar(&c.Keep, "backup-keep", 7, "how many there are; the oldest are deleted")
	f.StringVar(&c.KeyFile, "backup-key-file", "", "file with the passphrase, or the public key of age-keygen, that encrypts them")
	f.StringVar(&c.SecretsKeys, "backup-secrets-keys", "auto", "whether the keys of Secrets are in backups: auto (in encrypted ones), yes, or no (you keep them elsewhere)")
	f.BoolVar(&c.Volumes, "backup-volumes", false, "save the files of all volumes, too")
}

func (c *backupConfig) backups() (peer.Backups, error) {
	out := peer.Backups{To: c.To, Every: c.Every, Keep: c.Keep, Volumes: c.Volumes}
	if c.To == "" {
		return out, nil
	}
	var err error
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

func backupCommand() *cobra.Command {
	root := &cobra.Command{Use: "backup", Short: "Save the cluster's state, and begin anew from it",
		Long: `A backup has all objects of the cluster (Secrets too) and its identity: certificates, keys,
tokens. It has the files of volumes if you ask for them, and no images.

Where to keep it: a directory, or an S3 bucket.
` + buckets}
	var keyFile, secretsKeys string
	var volumes []string
	save := &cobra.Command{Use: "save DIRECTORY|s3://BUCKET/PREFIX", Short: "Make a backup now", Args: cobra.ExactArgs(1),
		Long: `Saves the cluster's state and identity in one file, and with --volumes the files of all volumes,
too. Pods may go on writing: a replicated volume is saved as it is at one moment, a local one file
by file, so scale a database on that to 0 first.`,
		Example: `  rookery backup save /mnt/usb --key-file /root/backup.key
  rookery backup save /mnt/usb --volumes
  rookery backup save /mnt/usb --volumes=shop/data,shop/photos`,
		RunE: func(c *cobra.Command, args []string) error {
			return saveBackup(c.Context(), args[0], keyFile, secretsKeys, volumes, c.OutOrStdout())
		}}
	save.Flags().StringSliceVar(&volumes, "volumes", nil, "save the files of volumes, too: all, or those of some claims (=NAMESPACE/NAME,…)")
	save.Flags().Lookup("volumes").NoOptDefVal = peer.AllVolumes
	list := &cobra.Command{Use: "list DIRECTORY|s3://BUCKET/PREFIX", Short: "List backups", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return listBackups(c.Context(), args[0], c.OutOrStdout())
		}}
	inspect := &cobra.Command{Use: "inspect FILE|s3://BUCKET/FILE", Short: "Read a backup to its end, and say what is in it", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			b, err := readBackup(c.Context(), args[0], keyFile)
			if err != nil {
				return err
			}
			return describeBackup(b, c.OutOrStdout())
		}}
	save.Flags().StringVar(&secretsKeys, "secrets-keys", "auto", "whether the keys of Secrets are in it: auto (if it is encrypted), yes or no")
	var o restoreOptions
	var fill []string
	var home string
	restore := &cobra.Command{Use: "restore FILE|s3://BUCKET/FILE", Short: "Make this machine the first peer of the cluster in a backup; then fill its volumes", Args: cobra.ExactArgs(1),
		Long: `For a cluster that is lost: this machine, which must not be a peer, becomes the first one of
the same cluster. Then start rookery on it, and join the others as new peers. Peers of the lost
cluster that come back are refused: delete their data directory, and join them, too.

A backup that is not encrypted has no keys of Secrets as a rule. Give what
'rookery backup keys' has printed then, or a copy of a peer's secrets-keys.yaml.

Volumes whose files are in the backup wait for them, and their pods wait, too. When rookery runs,
--volumes puts them back. If that is cut off, do it again: it goes on with what still waits.`,
		Example: `  rookery backup restore /mnt/usb/rookery-5f3a9c01-20261220-030000.tar.zst
  systemctl start rookery
  rookery backup restore /mnt/usb/rookery-5f3a9c01-20261220-030000.tar.zst --volumes`,
		RunE: func(c *cobra.Command, args []string) error {
			if home != "" && len(fill) == 0 {
				return errors.New("--peer is for --volumes")
			}
			if len(fill) > 0 {
				return fillVolumes(c.Context(), args[0], keyFile, fill, home, c.OutOrStdout())
			}
			o.again = fmt.Sprintf("rookery backup restore '%s' --volumes", args[0])
			if keyFile != "" {
				o.again += fmt.Sprintf(" --key-file '%s'", keyFile)
			}
			b, err := readBackup(c.Context(), args[0], keyFile)
			if err != nil {
				return err
			}
			return restoreBackup(c.Context(), b, o, c.OutOrStdout())
		}}
	for _, c := range []*cobra.Command{save, inspect, restore} {
		c.Flags().StringVar(&keyFile, "key-file", "", "file with a passphrase, or a key of age-keygen")
	}
	restore.Flags().StringVar(&o.name, "name", "", "this peer's name (default: that of the configuration, or the hostname)")
	restore.Flags().StringVar(&o.keysFrom, "secrets-keys", "", "file with the keys of Secrets, where the backup does not have them")
	restore.Flags().BoolVar(&o.withoutSecrets, "without-secrets", false, "leave out the Secrets that cannot be read")
	restore.Flags().StringSliceVar(&fill, "volumes", nil, "fill the volumes of the restored cluster, which runs: all, or those of some claims (=NAMESPACE/NAME,…)")
	restore.Flags().Lookup("volumes").NoOptDefVal = peer.AllVolumes
	restore.Flags().StringVar(&home, "peer", "", "with --volumes: the peer that gets them (default: the one where the pod of each is)")
	for _, other := range []string{"name", "secrets-keys", "without-secrets"} {
		restore.MarkFlagsMutuallyExclusive("volumes", other)
	}
	root.AddCommand(save, list, inspect, restore, backupKeysCommand())
	return root
}

func saveBackup(ctx context.Context, target, keyFile, secretsKeys string, volumes []string, out io.Writer) error {
	key, err := keyFrom(keyFile)
	if err != nil {
		return err
	}
	keys, err := secretsKeysIn(secretsKeys)
	if err != nil {
		return fmt.Errorf("--secrets-keys: %w", err)
	}
	store, err := blobstore.Open(target)
	if err != nil {
		return err
	}
	client, err := dial()
	if err != nil {
		return err
	}
	b, err := client.Backup(ctx, keys.In(key != nil))
	if err != nil {
		return err
	}
	if err := addVolumes(ctx, client, b, volumes, out); err != nil {
		return err
	}
	file, atMost := b.Open(key)
	defer file.Close()
	name := b.Name(key)
	if err := store.Put(ctx, name, file, atMost); err != nil {
		return err
	}
	fmt.Fprintf(out, "The cluster is saved in %s, as %s.\n", target, name)
	describeSaved(b, key, out)
	return b.Lacking()
}

// describeSaved says what has to be known of a backup that has just been made.
func describeSaved(b *backup.Backup, key *backup.Key, out io.Writer) {
	if b.Island {
		fmt.Fprintln(out, "There is no quorum: what other peers have written last may be missing.")
	}
	switch {
	case len(b.SecretsKeys) > 0 && len(b.Keys) == 0:
		fmt.Fprint(out, `THE SECRETS IN IT CANNOT BE READ WITHOUT THEIR KEYS, which are not in it. Keep what
  rookery backup keys
prints elsewhere, too, and again after each `+"`rookery rotate secrets`"+`. Or save with --key-file, which encrypts
the backup and puts the keys into it.
`)
	case key == nil:
		fmt.Fprintln(out, "It is not encrypted, and has all keys and Secrets: keep it where nobody else can read it, or use --key-file.")
		return
	}
	if key == nil {
		fmt.Fprintln(out, "It is not encrypted, and has the keys of the cluster: keep it where nobody else can read it.")
	}
}

func listBackups(ctx context.Context, target string, out io.Writer) error {
	store, err := blobstore.Open(target)
	if err != nil {
		return err
	}
	all, err := store.List(ctx)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tSIZE\tAGE")
	n := 0
	for _, f := range all {
		if !strings.HasPrefix(f.Name, "rookery-") || !strings.Contains(f.Name, backup.Suffix) {
			continue
		}
		n++
		fmt.Fprintf(w, "%s\t%s\t%s\n", f.Name, resource.NewQuantity(f.Bytes>>10<<10, resource.BinarySI), ago(time.Since(f.At)))
	}
	if n == 0 {
		_, err := fmt.Fprintf(out, "There are no backups in %s.\n", target)
		return err
	}
	return w.Flush()
}

func readBackup(ctx context.Context, from, keyFile string) (*backup.Backup, error) {
	f, key, err := openBackup(ctx, from, keyFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return backup.Read(f, key)
}

func openBackup(ctx context.Context, from, keyFile string) (io.ReadCloser, *backup.Key, error) {
	key, err := keyFrom(keyFile)
	if err != nil {
		return nil, nil, err
	}
	address, name := blobstore.Split(from)
	store, err := blobstore.Open(address)
	if err != nil {
		return nil, nil, err
	}
	f, err := store.Get(ctx, name)
	return f, key, err
}

func describeBackup(b *backup.Backup, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	for _, row := range [][2]string{
		{"Cluster", b.Cluster}, {"Made", fmt.Sprintf("%s, %s ago", b.Made.Format(time.RFC3339), ago(time.Since(b.Made)))}, {"By", "rookery " + b.Version},
		{"Peers", strings.Join(b.Peers, ", ")}, {"Revision", fmt.Sprint(b.Revision)}, {"State", resource.NewQuantity(int64(len(b.State))>>10<<10, resource.BinarySI).String()},
	} {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
	if len(b.SecretsKeys) > 0 {
		where := "encrypted; their keys are in the backup"
		if len(b.Keys) == 0 {
			where = "encrypted; their keys are NOT in the backup: " + strings.Join(b.SecretsKeys, ", ")
		}
		fmt.Fprintf(w, "Secrets\t%s\n", where)
	}
	if b.Island {
		fmt.Fprintln(w, "Without quorum\twhat other peers had written last may be missing")
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return describeVolumes(b.Volumes, out)
}

// restoreOptions are how a backup is restored.
type restoreOptions struct {
	name           string // of the peer; "": that of the configuration
	keysFrom       string // a file with the keys of Secrets; "": there is none
	withoutSecrets bool
	again          string // the command that puts the files of volumes back
}

// secretsKeys are those in the user's file. It is an error if Secrets could not be read with them, unless that is wanted.
func (o restoreOptions) secretsKeys(b *backup.Backup) (keys []keyring.Key, err error) {
	if o.keysFrom != "" {
		if _, err := os.Stat(o.keysFrom); err != nil {
			return nil, err
		}
		if keys, err = (keyring.File{Path: o.keysFrom}).Read(); err != nil {
			return nil, err
		}
	}
	lacking, err := peer.LackingKeys(b, keys)
	if err != nil || len(lacking) == 0 || o.withoutSecrets {
		return keys, err
	}
	return nil, fmt.Errorf("the Secrets in this backup are encrypted, and the key %s is not in it: give the copy of secrets-keys.yaml that you have, or that of any machine of the lost cluster "+
		"(/var/lib/rookery/secrets-keys.yaml), with --secrets-keys FILE; or restore all but these Secrets with --without-secrets", strings.Join(lacking, ", "))
}

func restoreBackup(ctx context.Context, b *backup.Backup, o restoreOptions, out io.Writer) error {
	keys, err := o.secretsKeys(b)
	if err != nil {
		return err
	}
	name := o.name
	cfg, err := readConfig()
	if err == nil {
		err = cfg.Keys.validate()
	}
	if err != nil {
		return err
	}
	if name == "" {
		name = cfg.Name
	}
	settings, err := cfg.clusterSettings()
	if err != nil {
		return err
	}
	addr, err := cfg.address(ctx, settings)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return err
	}
	unlock, _, err := daemon.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := peer.Restore(cfg.DataDir, cfg.secretsKeys(), name, []netip.Addr{addr}, b, keys); err != nil {
		return fmt.Errorf("restore the cluster: %w", err)
	}
	_, err = fmt.Fprintf(out, `This machine is %s now, the first peer of cluster %s as it was %s ago.
  Start it:                  rookery up
  Then join the others:      rookery token create   (prints what to type there)
%s`, name, b.Cluster, ago(time.Since(b.Made)), nextForVolumes(b.Volumes, o.again))
	return err
}
