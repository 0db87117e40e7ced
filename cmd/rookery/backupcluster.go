package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rebuild"
	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// restoreCluster makes this machine the first peer of the cluster in a backup.
func restoreCluster(c *cobra.Command, o *restoreOptions, file restore.File, out io.Writer) error {
	ctx, isPeer := c.Context(), canRestore(dataDir())
	from, err := restoredFromIn(dataDir()).read()
	if err != nil || isPeer != nil && (from == "" || !o.all && !o.asks(c)) {
		return cmp.Or(isPeer, err)
	}
	b, err := file.ReadState(ctx, restore.Options{Salvage: o.salvage})
	switch {
	case err != nil:
		return err
	case isPeer != nil && from == nameOfBackup(b)+restoredWhole:
		_, err := fmt.Fprintf(out, "The site was restored from this backup already; nothing was changed.\n%s\n", o.partHint())
		return err
	case isPeer != nil && from != nameOfBackup(b):
		return isPeer
	}
	if err := mountpoint.Check(dataDir()); err != nil && isPeer == nil {
		return err
	}
	if isPeer == nil {
		err = o.chooseRehearsal(c, b, out)
	} else {
		err = o.resumeRehearsal()
	}
	if err != nil {
		return err
	}
	describeRead(b, out)
	describeDoubts(b, out)
	keys, err := o.secretsKeys(b)
	if err != nil {
		return err
	}
	users, err := rebuild.Users(b)
	if err != nil {
		return err
	}
	plan, err := o.planSite(c, b, keys)
	if err != nil || o.dryRun || plan == nil && isPeer != nil {
		return err
	}
	name := cmp.Or(o.name, configured().Name)
	if isPeer == nil {
		if err := restoreState(ctx, name, b, keys, o.rehearsal); err != nil {
			return err
		}
		fmt.Fprintf(out, "This machine is %s now, the first peer of cluster %s as it was %s ago.\n", name, b.Cluster, ago(time.Since(b.Made)))
	}
	if plan != nil {
		fmt.Fprint(out, revivedUsers(users))
		return restoreSite(ctx, o, plan, file, out)
	}
	fill, err := o.restic.lackingFlag(b, keys)
	if err != nil {
		return err
	}
	if o.rehearse {
		_, err = fmt.Fprintf(out, "  Go on with the rehearsal:  %s\n", o.again(true)+fill)
		return err
	}
	_, err = fmt.Fprintf(out, `  Do all the rest:           %s
Or go step by step, without the images and the projects' directories:
  Start it:                  rookery up
  Then join the others:      rookery token create   (prints what to type there)
%s%s`, o.again(true)+fill, nextForVolumes(b.Volumes, o.command("--volumes"+fill)), revivedUsers(users))
	return err
}

// restoreState writes the data directory; with r, that of a rehearsal.
func restoreState(ctx context.Context, name string, b *backup.Backup, keys []keyring.Key, r *rehearsal.Record) error {
	cfg, err := readConfig()
	if err == nil {
		err = cfg.Keys.validate()
	}
	if err != nil {
		return err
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
	if err := recordRehearsal(cfg.DataDir, r); err != nil {
		return err
	}
	if err := restoredFromIn(cfg.DataDir).note(b, ""); err != nil {
		return err
	}
	if err := rebuild.Restore(cfg.DataDir, cfg.secretsKeys(), name, []netip.Addr{addr}, b, keys); err != nil {
		return fmt.Errorf("restore the cluster: %w", err)
	}
	return nil
}

// revivedUsers warns that a restore undoes what was taken from users since the backup.
func revivedUsers(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("These users are back, with the passwords, roles and sessions that they had then: %s\n"+
		"  Repeat each `rookery users remove`, `revoke` and `password` that came after the backup.\n",
		printable.Line(strings.Join(names, ", ")))
}

// describeRead says which key opened a backup that is restored, and what could not be checked.
func describeRead(b *backup.Backup, out io.Writer) {
	if describeOpened(b, out); b.StateUnchecked {
		fmt.Fprintln(out, stateUnchecked)
	}
}

// secretsKeys are those in the user's file. It is an error if Secrets could not be read with them,
// unless that is wanted.
func (o *restoreOptions) secretsKeys(b *backup.Backup) (keys []keyring.Key, err error) {
	if keys, err = restore.ReadSecretsKeys(o.keysFrom); err != nil {
		return nil, err
	}
	lacking, err := rebuild.LackingKeys(b, keys)
	if err != nil || len(lacking) == 0 || o.withoutSecrets {
		return keys, err
	}
	return nil, fmt.Errorf("the Secrets in this backup are encrypted, and the key %s is not in it: "+
		"give the copy of secrets-keys.yaml that you have, or that of any machine of the lost cluster "+
		"(/var/lib/rookery/secrets-keys.yaml), with --secrets-keys FILE; "+
		"or restore all but these Secrets with --without-secrets", strings.Join(lacking, ", "))
}

// nextForVolumes says how the volumes of a cluster that has been restored get their files; fill is the command that
// has them take those in the backup.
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
	for _, v := range all {
		if flaw := v.Flaw(); flaw != "" {
			text += "  Warning: " + flaw + "\n"
		}
	}
	switch {
	case len(all) == 0:
		text += "  Volumes have to come from their own archives: rookery volumes import\n"
	case len(lack) > 0:
		text += "  These volumes are not in the backup, and need archives of their own (rookery volumes import): " +
			strings.Join(lack, ", ") + "\n"
	}
	return text
}

// fillVolumes puts the files in a backup into the volumes that await them since the cluster was restored.
func fillVolumes(c *cobra.Command, o *restoreOptions, file restore.File, progress *meter) error {
	claims, err := volumesFlag(c, o.volumes)
	if err != nil {
		return err
	}
	all := slices.Contains(claims, take.AllVolumes)
	claims = slices.DeleteFunc(claims, func(claim string) bool { return claim == take.AllVolumes })
	const order = "--volumes is the last step for a lost cluster: first restore without it, and start rookery"
	client, err := dialVolumes()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, order)
	}
	out := progress.around(c.OutOrStdout())
	switch already, err := o.filler(client, file, out).Awaiting(c.Context(), client.api, claims, all); {
	case errors.Is(err, restore.ErrNoneWaits) || errors.Is(err, restore.ErrNotWaiting):
		return fmt.Errorf("%w\n%s", err, o.partHint())
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w\n%s", err, order)
	case err != nil:
		return err
	case already:
		_, err = fmt.Fprintf(out, "All volumes were filled from this backup already; nothing was changed.\n%s\n", o.partHint())
		return err
	}
	_, err = fmt.Fprintln(out, "They have their files. Their pods start by themselves.")
	return err
}
