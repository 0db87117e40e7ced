package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/rebuild"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
)

// restic checks the settings of the repository.
func (c *backupConfig) restic() (restic.Settings, error) {
	s := restic.Settings{Address: c.Restic, PasswordFile: c.ResticPasswordFile, AppendOnly: c.ResticAppendOnly}
	if s.Address == "" {
		return s, nil
	}
	if s.PasswordFile == "" {
		return s, errors.New("backup-restic needs backup-restic-password-file: write a password into a file, " +
			"the same on every peer, and keep a copy elsewhere")
	}
	if _, err := s.Access(); err != nil {
		return s, fmt.Errorf("backup-restic: %w", err)
	}
	return s, nil
}

// resticOptions are the flags of the verbs that read volumes from a restic repository. Without them, the
// configuration's backup-restic is used.
type resticOptions struct {
	address, passwordFile string
	// keyFile is that of the backup that is verified.
	keyFile string
}

func (o *resticOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.passwordFile, "restic-password-file", "",
		"file with the password of the restic repository that has the volumes (default: use backup-restic)")
	f.StringVar(&o.address, "restic", "",
		"with --restic-password-file: where that repository is now (default: where the backup says)")
}

func (o *resticOptions) validate() error {
	if o.address != "" && o.passwordFile == "" {
		return errors.New("--restic needs --restic-password-file")
	}
	return nil
}

// again are the flags as they were given, each after a space.
func (o *resticOptions) again() (flags string) {
	if o.address != "" {
		flags += fmt.Sprintf(" --restic '%s'", o.address)
	}
	if o.passwordFile != "" {
		flags += fmt.Sprintf(" --restic-password-file '%s'", o.passwordFile)
	}
	return flags
}

// lackingFlag is what to add to the commands that fill the volumes of a cluster which is restored with these keys.
// It is empty if they get the repository's password otherwise.
func (o *resticOptions) lackingFlag(b *backup.Backup, keys []keyring.Key) (string, error) {
	if b.Restic == nil || b.Restic.InState || configured().Backup.Restic != "" || o.passwordFile != "" {
		return "", nil
	}
	const password = "backup-restic-password-file"
	all, lacking, err := rebuild.Settings(b, keys)
	if err != nil || slices.Contains(all, password) && !slices.Contains(lacking, password) {
		return "", err
	}
	return " --restic-password-file FILE", nil
}

// access is what the flags say of the repository that a backup names.
func (o *resticOptions) access(in backup.Repository) (restic.Access, error) {
	if o.address == "" && strings.Contains(in.Address, ":***@") {
		return restic.Access{}, fmt.Errorf("the backup does not have the password in %s: give the address with --restic",
			in.Address)
	}
	access, err := restic.Settings{Address: cmp.Or(o.address, in.Address), PasswordFile: o.passwordFile}.Access()
	access.Credentials = restic.Credentials(os.Environ())
	return access, err
}

// restore is the request that fills a volume with the files of v.
func (o *resticOptions) restore(volume string, in backup.Repository, v backup.Volume) (adminapi.ResticRestore, error) {
	request := adminapi.ResticRestore{Volume: volume, From: v}
	if o.passwordFile == "" {
		return request, nil
	}
	access, err := o.access(in)
	request.Access = &access
	return request, err
}

// verify reads the files of v with this machine's restic.
func (o *resticOptions) verify(ctx context.Context, in backup.Repository, v backup.Volume) error {
	use := *o
	if in.InState {
		use.passwordFile = cmp.Or(o.passwordFile, o.keyFile)
	}
	if here := configured().Backup; use.passwordFile == "" && here.Restic != "" {
		use = resticOptions{address: here.Restic, passwordFile: here.ResticPasswordFile}
	}
	if use.passwordFile == "" {
		return fmt.Errorf("they are not verified: give --restic-password-file to read them in the restic repository %s", in.Address)
	}
	access, err := use.access(in)
	if err != nil {
		return err
	}
	if err = (restic.Repository{Access: access}).Verify(ctx, v); err != nil && in.InState && o.passwordFile == "" {
		return fmt.Errorf("they are not verified with the backup's passphrase as restic's password "+
			"(`rookery backup schedule --show-key` prints that if it differs): %w", err)
	}
	return err
}
