package peer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/blobstore"
	"github.com/rundigitalplatform/rookery/peer/restore"
)

// Backups are made by the leader. The zero value makes none.
type Backups struct {
	To    string // see blobstore.Open; "": none is made
	Every time.Duration
	Keep  int         // older ones are deleted; those made by hand neither count nor go
	Key   *backup.Key // nil: they are not encrypted
	// SecretsKeys says whether the keys of Secrets are in them.
	SecretsKeys SecretsKeys
	// Volumes has them have the files of all volumes.
	Volumes bool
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

// backupRetry is when a backup that failed is tried again.
const backupRetry = 10 * time.Minute

// runBackups makes a backup whenever the newest one is old enough, for as long as this peer leads.
func (p *Peer) runBackups(ctx context.Context) error {
	to := p.cfg.Backups
	if to.To == "" {
		<-ctx.Done()
		return nil
	}
	log := p.log.With("component", "backup", "to", to.To)
	for {
		next, err := p.backUp(ctx, to)
		if err != nil && ctx.Err() == nil {
			log.Error("no backup was made, trying again", "err", err, "in", backupRetry)
			next = backupRetry
			why := err.Error()
			if _, err := p.noteBackups(ctx, func(r *backupRecord) { r.Failed = why }); err != nil {
				log.Warn("backups", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(next):
		}
	}
}

// backUp makes a backup if it is time for one, and deletes the oldest. next is how long the one after that can wait.
func (p *Peer) backUp(ctx context.Context, to Backups) (next time.Duration, err error) {
	if err := to.Key.CanEncrypt(); err != nil {
		return 0, err
	}
	store, err := blobstore.Open(to.To)
	if err != nil {
		return 0, err
	}
	cluster, err := p.clusterID()
	if err != nil {
		return 0, err
	}
	names, newest, err := backupsIn(ctx, store, cluster)
	if err != nil {
		return 0, err
	}
	if wait := to.Every - time.Since(newest); wait > 0 && wait <= to.Every { // else it is of the future: the clock was wrong
		_, err := p.noteBackups(ctx, func(r *backupRecord) {
			if r.Failed != "" || r.Last.IsZero() { // the newest is recent enough after all
				r.Last, r.Failed = newest, ""
			}
		})
		return wait, err
	}
	b, err := p.backup(ctx, to.SecretsKeys.In(to.Key != nil))
	if err != nil {
		return 0, err
	}
	if b.Island {
		return 0, errors.New("there is no quorum")
	}
	if to.Volumes {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		if err := p.withVolumes(reading, b); err != nil {
			return 0, err
		}
	}
	b.Scheduled = true
	name := b.Name(to.Key)
	verified, err := putVerified(ctx, store, b, to.Key)
	if err != nil {
		return 0, err
	}
	p.log.Info("backup made", "component", "backup", "to", to.To, "name", name, "revision", b.Revision,
		"verified", verified, "key", to.keyKind())
	r, err := p.noteBackups(ctx, func(r *backupRecord) {
		r.Last, r.Failed, r.Lacks = b.Made, "", ""
		if lacks := b.Lacking(); lacks != nil {
			r.Lacks = lacks.Error()
			p.log.Error("the backup is not whole", "component", "backup", "err", lacks)
		} else {
			r.Whole = name
		}
	})
	if err != nil {
		return 0, err
	}
	for _, old := range r.outdated(backup.Old(slices.Compact(append(names, name)), b.Cluster, to.Keep)) {
		if err := store.Remove(ctx, old); err != nil {
			return 0, err
		}
	}
	return to.Every, nil
}

func (to Backups) keyKind() string {
	if to.Key == nil {
		return "none"
	}
	return to.Key.String()
}

// putVerified stores a backup and reads it back, where the store allows that. A file that cannot be restored is deleted, so
// that it does not push out one that can. Volumes that cannot are noted in b.
func putVerified(ctx context.Context, store blobstore.Store, b *backup.Backup, key *backup.Key) (verified bool, err error) {
	if key, err = key.ForReadBack(); err != nil {
		return false, err
	}
	name := b.Name(key)
	file, atMost := b.Open(key)
	defer file.Close()
	if err := store.Put(ctx, name, file, atMost); err != nil {
		return false, err
	}
	contents, err := restore.ReadBack(ctx, store, name, key)
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, store.Remove(ctx, name))
	}
	if contents != nil {
		b.Volumes = contents.Volumes
	}
	return contents != nil, err
}

// backupsIn are the names of the backups that a cluster's schedule has made, sorted, and when the newest was stored; zero:
// there is none.
func backupsIn(ctx context.Context, store blobstore.Store, cluster string) (names []string, newest time.Time, err error) {
	all, err := store.List(ctx)
	if err != nil {
		return nil, newest, err
	}
	for _, f := range all {
		if !backup.IsScheduled(cluster, f.Name) {
			continue
		}
		if names = append(names, f.Name); f.At.After(newest) {
			newest = f.At
		}
	}
	return names, newest, nil
}
