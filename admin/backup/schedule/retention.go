package schedule

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/incomplete"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

// prune records that b was stored, and then deletes those of the earlier ones that can go.
func (s *Scheduler) prune(ctx context.Context, store blobstore.Store, l ledger, earlier []string, b *backup.Backup) (
	deleted []string, err error) {
	if ctx.Err() != nil { // the settings may be others by now
		return nil, context.Cause(ctx)
	}
	name := b.Name(s.cfg.Settings.Key)
	r, err := s.note(ctx, func(r *record) {
		r.reconcile(l.good(earlier), b.Info)
		r.Served, r.Tried = s.cfg.Settings.Request, s.cfg.Settings.Request
		r.Last, r.Failed, r.Lacks = b.Made, "", ""
		if why := incomplete.Why(b); why != nil {
			r.Lacks = why.Error()
			s.cfg.Log.Error("the backup is not whole", "component", "backup", "err", r.Lacks)
			r.Incomplete++
		} else if r.Whole, r.Incomplete = name, 0; s.cfg.Settings.SavesVolumes() {
			r.WithVolumes = name
		}
	})
	if err != nil {
		return nil, err
	}
	return s.expire(ctx, store, r, slices.Compact(append(earlier, name)), b.Info)
}

// expire deletes those of the names that retention does not keep.
func (s *Scheduler) expire(ctx context.Context, store blobstore.Store, r record, names []string, newest backup.Info) (
	deleted []string, _ error) {
	if s.cfg.Restoring != nil {
		if restoring, err := s.cfg.Restoring(ctx); err != nil || restoring {
			return nil, err
		}
	}
	l, err := readLedger(s.cfg.Store)
	if err != nil || l.Restic.Damaged { // it is not known which backups need the damaged data
		return nil, err
	}
	// Flawed backups go before good ones, however new they are.
	names = slices.Concat(slices.DeleteFunc(slices.Clone(names), l.sound), l.good(names))
	for _, old := range r.outdated(backup.Old(names, newest.Cluster, s.cfg.Settings.Keep)) {
		if s.cfg.Settings.spares(old, newest) {
			continue
		}
		if err := store.Remove(ctx, old); err != nil {
			return nil, err
		}
		if err := store.Remove(ctx, incomplete.Marker(old)); err != nil {
			s.cfg.Log.Warn("backups", "err", err)
		}
		if _, err := s.noteLedger(ctx, func(l *ledger) { l.forget(old) }); err != nil {
			return nil, err
		}
		deleted = append(deleted, old)
		s.cfg.Log.Info("old backup deleted", "component", "backup", "name", old, "keep", s.cfg.Settings.Keep)
	}
	return deleted, nil
}

// spares tells whether a backup is within the time that Keep intervals cover. Requested backups come between the
// regular ones, and must not push out last week's. An unencrypted backup of an earlier version is also spared while
// the newer ones could not be opened after the loss of the cluster.
func (to Settings) spares(name string, newest backup.Info) bool {
	if to.KeyUnshown && !strings.HasSuffix(name, backup.Encrypted) {
		return true
	}
	newest.Made = time.Unix(newest.Made.Unix()-int64(to.Keep-1)*int64(to.Every.Seconds()), 0)
	return to.Request != "" && name > newest.Name(nil)
}

// makeRoom deletes the backups that are too many even without a new one, as after Keep was lowered for a full disk.
// A failure is no reason to make no backup, and prune meets it again.
func (s *Scheduler) makeRoom(ctx context.Context, store blobstore.Store, l ledger, names []string,
	newest backup.Info) (deleted []string) {
	r, err := readRecord(s.cfg.Store)
	if r.reconcile(l.good(names), newest); err == nil && r.Whole != "" && ctx.Err() == nil {
		newest.Made, newest.Scheduled = r.Last, true
		deleted, err = s.expire(ctx, store, r, names, newest)
	}
	if err != nil {
		s.cfg.Log.Warn("backups", "err", err)
	}
	return deleted
}

// interval is how long the next backup waits after the newest. An incomplete one is repeated twice, soon enough for
// a failover and then for a reboot; but only where that pushes out no other (see [Settings.spares]).
func (s *Scheduler) interval() time.Duration {
	to, repeats := s.cfg.Settings, []time.Duration{2 * time.Minute, time.Hour}
	if r, err := readRecord(s.cfg.Store); err == nil && to.Request != "" && r.Incomplete > 0 && r.Incomplete <= len(repeats) {
		return min(to.Every, repeats[r.Incomplete-1])
	}
	return to.Every
}
