package schedule

import (
	"time"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/restic"
)

// Settings say where backups go, how often, and what is in them. The zero value makes none.
type Settings struct {
	To    string // see blobstore.Open; "": none is made
	Every time.Duration
	Keep  int         // older ones are deleted; those made by hand neither count nor go
	Key   *backup.Key // nil: they are not encrypted
	// SecretsKeys says whether the keys of Secrets are in them.
	SecretsKeys SecretsKeys
	// Volumes has them have the files of all volumes.
	Volumes bool
	// Restic gets the files of all volumes instead, if it has an address.
	Restic restic.Settings
}

// SecretsKeys is where the keys of Secrets are in relation to backups.
type SecretsKeys string

// The empty one is KeysAuto.
const (
	KeysAuto   SecretsKeys = ""    // in backups that are encrypted
	KeysInside SecretsKeys = "yes" // in all
	KeysApart  SecretsKeys = "no"  // in none: the user keeps them elsewhere
)

// In tells whether the keys go into a backup.
func (s SecretsKeys) In(encrypted bool) bool { return s == KeysInside || s == KeysAuto && encrypted }

func (to Settings) keyKind() string {
	if to.Key == nil {
		return "none"
	}
	return to.Key.String()
}
