package schedule

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

// Settings say where backups go, how often, and what is in them. The zero value makes none.
type Settings struct {
	To    string // see blobstore.Open; "": none is made
	Every time.Duration
	Keep  int // older ones are deleted; those made by hand neither count nor go
	// Key encrypts the backups. If it is nil, the leader calls [Site.CreateKey] before the first backup.
	Key *backup.Key
	// KeyUnshown means that Key is a created passphrase which no user has seen, so only the cluster has it.
	KeyUnshown bool
	// Volumes has them have the files of all volumes.
	Volumes bool
	// Restic gets the files of all volumes instead, if it has an address.
	Restic restic.Settings
	// Store is the one at To; nil: it is opened.
	Store blobstore.Store
	// Off: the user wants no scheduled backups. Those at To can still be restored.
	Off bool
	// Request makes a backup due when it changes to another value than "".
	Request string
}

// Site has settings that change while the daemon runs.
type Site interface {
	// Settings are equal, by ==, for as long as they are unchanged. With an error they are zero.
	Settings() (Settings, error)
	// Watch runs f with a channel that gets a value whenever they may have changed.
	Watch(ctx context.Context, f func(context.Context, <-chan struct{}) error) error
	// CreateKey gives settings that have no Key a random passphrase.
	CreateKey(ctx context.Context) error
}

// SavesVolumes tells whether the files of volumes are saved, in either way.
func (to Settings) SavesVolumes() bool { return to.Volumes || to.Restic.Address != "" }
