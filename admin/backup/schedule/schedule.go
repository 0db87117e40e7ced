// Package schedule has the leader store a backup every so often, read it back, and delete the oldest. In between it
// reads the kept ones again, to find damage. How that goes is in the store, so that every peer can tell of it. Package
// take makes the backups.
package schedule

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/incomplete"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/admin/backup/space"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// retryAfter is when a backup that failed is tried again.
const retryAfter = 10 * time.Minute

// Taker makes backups. Package take has one.
type Taker interface {
	ClusterID() (string, error)
	Take(ctx context.Context, keys bool) (*backup.Backup, error)
	AddVolumes(ctx context.Context, b *backup.Backup) error
}

// ReadBack checks that a stored backup can be restored, and returns its volumes as they were found. If the store does
// not allow reading, verified is false and there is no error.
type ReadBack func(ctx context.Context, store blobstore.Store, name string, key *backup.Key) (
	volumes []backup.Volume, verified bool, err error)

// Config is what a [Scheduler] needs; Taker, Store, ReadBack and Log are required.
type Config struct {
	Self     string // this peer
	Settings Settings
	Taker    Taker
	Store    raftstore.Store // has the record
	ReadBack ReadBack
	Restic   Restic // is needed if the settings name a repository
	// ReadRestic is [restic.Repository.ReadPart] on this peer; nil: the data in the repository is not read back.
	ReadRestic func(context.Context, restic.Part) error
	// Restoring tells whether the files of a volume are still in a backup: then none is deleted, and the next waits.
	Restoring func(context.Context) (bool, error)
	// Updating tells whether a volume is in an update or a restore: a backup of volumes waits for that.
	Updating func() (bool, error)
	Log      *slog.Logger // without a component
	// Site takes the place of Settings.
	Site Site
}

// Scheduler makes the backups of the schedule. [Scheduler.Problems] may be called on any peer, at any time.
type Scheduler struct {
	cfg Config
	// postponed is since when the backup that is due waits for an update. Only [Scheduler.Lead] uses it.
	postponed time.Time
	// redone is when a lost backup last made a new one due. Only [Scheduler.Lead] uses it.
	redone time.Time
}

// New returns a scheduler that does not run yet.
func New(cfg Config) *Scheduler { return &Scheduler{cfg: cfg} }

// run makes a backup whenever one is due by these settings, until ctx ends.
func (s *Scheduler) run(ctx context.Context) {
	to := s.cfg.Settings
	if to.To == "" || to.Off {
		return
	}
	log := s.cfg.Log.With("component", "backup", "to", to.To)
	for ctx.Err() == nil {
		next, err := s.backUp(ctx)
		if err != nil && ctx.Err() == nil {
			next = retryIn(err)
			log.Error("no backup was made, trying again", "err", err, "in", next)
			why := err.Error()
			if _, err := s.note(ctx, func(r *record) { r.Failed, r.Tried = why, to.Request }); err != nil {
				log.Warn("backups", "err", err)
			}
		}
		if err != nil || !s.postponed.IsZero() { // a backup is still due
			backoff.Sleep(ctx, next)
		} else {
			s.idle(ctx, next)
		}
	}
}

func retryIn(err error) time.Duration {
	if errors.As(err, new(mountpoint.Unmounted)) {
		return time.Minute // looking is cheap, and a NAS may only be slower to boot
	}
	return retryAfter
}

// backUp makes a backup if it is time for one, and deletes the oldest. next is how long the one after that can wait.
func (s *Scheduler) backUp(ctx context.Context) (next time.Duration, err error) {
	to := s.cfg.Settings
	if to.Key == nil && s.cfg.Site != nil {
		return retryAfter, s.cfg.Site.CreateKey(ctx) // the changed settings start a new run
	}
	if err := to.Key.CanEncrypt(); err != nil {
		return 0, err
	}
	if err := s.checkMounts(ctx); err != nil {
		return 0, err
	}
	scrubber, err := s.newScrubber()
	if err != nil {
		return 0, err
	}
	l, listed, err := scrubber.survey(ctx)
	if err != nil {
		return 0, err
	}
	store, own := scrubber.store, scrubber.own
	names, newest := l.backupsIn(listed, own)
	// A longer wait would be for a backup of the future: the clock was wrong.
	if left := s.interval() - time.Since(newest); left > 0 && left <= to.Every && !s.requested() && !l.Redo {
		_, err := s.note(ctx, func(r *record) {
			r.reconcile(l.good(names), own)
			if r.Whole == "" && (r.Failed != "" || r.Last.IsZero()) { // else Last is when the newest was made
				r.Last = newest
			}
			r.Failed = "" // the newest is recent enough after all
		})
		return left, err
	}
	if s.postpone(ctx) {
		return updatePoll, nil
	}
	surplus := s.makeRoom(ctx, store, l, names, own)
	b, err := s.save(ctx, store)
	if err != nil {
		return 0, err
	}
	deleted, err := s.prune(ctx, store, l, names, b)
	if err != nil {
		return 0, err
	}
	stored := time.Now()
	err = s.maintainRestic(ctx, b, names, append(surplus, deleted...)) // which may take hours
	return max(0, s.interval()-time.Since(stored)), err
}

// A backup waits so long for an update, a Source's default timeout and an undo, and looks so often.
const updatePatience, updatePoll = 15 * time.Minute, 10 * time.Second

// postpone tells whether a backup of volumes has to wait. It would have the files that a failing version has ruined,
// or lack those that a restored cluster still waits for.
func (s *Scheduler) postpone(ctx context.Context) bool {
	to := s.cfg.Settings
	if s.cfg.Updating == nil || !to.SavesVolumes() {
		return false
	}
	updating, err := s.cfg.Updating()
	if !updating && err == nil && s.cfg.Restoring != nil {
		updating, err = s.cfg.Restoring(ctx)
	}
	if err != nil {
		s.cfg.Log.Warn("it is not known whether an update or a restore is under way", "component", "backup", "err", err)
	}
	if s.postponed.IsZero() {
		s.postponed = time.Now()
	}
	if updating && time.Since(s.postponed) < min(updatePatience, to.Every/4) {
		return true
	}
	s.postponed = time.Time{}
	return false
}

// save takes a backup and stores it.
func (s *Scheduler) save(ctx context.Context, store blobstore.Store) (*backup.Backup, error) {
	to := s.cfg.Settings
	b, err := s.cfg.Taker.Take(ctx, true)
	if err != nil {
		return nil, err
	}
	if b.Island {
		return nil, errors.New("there is no quorum")
	}
	if to.SavesVolumes() {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		if err := s.cfg.Taker.AddVolumes(reading, b); err != nil {
			return nil, err
		}
	}
	b.Scheduled, b.Series = true, s.series()
	if err := s.saveToRestic(ctx, b); err != nil {
		return nil, err
	}
	verified, err := s.putVerified(ctx, store, b)
	if err != nil {
		return nil, err
	}
	if incomplete.Why(b) != nil {
		if err := incomplete.Mark(ctx, store, b.Name(to.Key), b.Volumes); err != nil {
			s.cfg.Log.Warn("backups", "err", err)
		}
	}
	s.cfg.Log.Info("backup made", "component", "backup", "to", to.To, "name", b.Name(to.Key), "revision", b.Revision,
		"verified", verified, "key", to.Key.String())
	return b, nil
}

// putVerified stores a backup and reads it back, where the store allows that. A file that cannot be restored is
// deleted, so that it does not push out one that can. Volumes that cannot are noted in b, and the file's checksum
// in the ledger.
func (s *Scheduler) putVerified(ctx context.Context, store blobstore.Store, b *backup.Backup) (bool, error) {
	key, err := s.cfg.Settings.Key.ForReadBack()
	if err != nil {
		return false, err
	}
	if err := space.Check(ctx, store, s.cfg.Settings.To, b); err != nil {
		return false, err
	}
	name := b.Name(key)
	file, atMost := b.Open(key)
	defer file.Close()
	sum := newSummer()
	if err := store.Put(ctx, name, io.TeeReader(file, sum), atMost); err != nil {
		return false, err
	}
	volumes, verified, err := s.cfg.ReadBack(ctx, store, name, key)
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, store.Remove(ctx, name))
	}
	if verified {
		b.Volumes = volumes
	}
	if err == nil {
		_, err = s.noteLedger(ctx, func(l *ledger) {
			l.Files[name], l.Redo = entry{Sum: sum.String(), Bytes: sum.bytes, Read: time.Now().UTC()}, false
			l.Restic.saved(s.cfg.Settings.Restic.String())
		})
	}
	return verified, err
}

// backupsIn are the names of the scheduled backups of a cluster's series, sorted, and when the newest good one was
// stored; zero: there is none.
func (l ledger) backupsIn(listed []blobstore.File, of backup.Info) (names []string, newest time.Time) {
	for _, f := range listed {
		if !of.InSeries(f.Name) {
			continue
		}
		if names = append(names, f.Name); f.At.After(newest) && l.sound(f.Name) {
			newest = f.At
		}
	}
	return names, newest
}
