package schedule

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/restic"
)

// Restic is the repository of [Settings.Restic].
type Restic interface {
	restic.Cluster
	// PruneRestic and CheckRestic are [restic.Repository.Prune] and [restic.Repository.Check] on this peer.
	PruneRestic(ctx context.Context, cluster string, expired func(backup string) bool) error
	CheckRestic(ctx context.Context) error
}

// saveToRestic saves the files of b's volumes, if the settings name a repository.
func (s *Scheduler) saveToRestic(ctx context.Context, b *backup.Backup) error {
	if s.cfg.Settings.Restic.Address == "" {
		return nil
	}
	return restic.SaveAll(ctx, s.cfg.Restic, b, func(v backup.Volume, saved restic.Saved) {
		s.cfg.Log.Info("volume saved", "component", "backup", "claim", v.Claim, "snapshot", saved.Snapshot,
			"files", saved.Files, "read", saved.Read, "added", saved.Added)
	})
}

// maintainRestic prunes and checks the repository after b was stored, and records how that went. A failure is no reason
// for another backup. earlier are the backups that were there before b, and deleted those of them that are gone.
func (s *Scheduler) maintainRestic(ctx context.Context, b *backup.Backup, earlier, deleted []string) error {
	var failed error
	if b.Restic != nil && b.Restic.ID != "" { // else the backup says what is wrong with the repository
		if len(deleted) > 0 && !s.cfg.Settings.Restic.AppendOnly {
			failed = s.cfg.Restic.PruneRestic(ctx, b.Cluster, expired(b, earlier, deleted))
		}
		failed = errors.Join(failed, s.cfg.Restic.CheckRestic(ctx))
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	_, err := s.note(ctx, func(r *record) {
		if r.Restic = ""; failed != nil {
			s.cfg.Log.Error("the restic repository was not pruned or checked", "component", "backup", "err", failed)
			r.Restic = failed.Error()
		}
	})
	return err
}

// expired tells whether the snapshots of a backup can go: it is the schedule's, its file is not there, and it is no
// newer than one that retention has just deleted. That takes in what an interrupted backup or prune has left. A file
// that is only missing, as when backup-to was changed or is not mounted, keeps its snapshots for as long as it would
// have been kept.
func expired(newest *backup.Backup, earlier, deleted []string) func(name string) bool {
	unencrypted := func(name string) string { return strings.TrimSuffix(name, backup.Encrypted) }
	horizon, kept := unencrypted(slices.Max(deleted)), []string{newest.Name(nil)}
	for _, name := range earlier {
		if !slices.Contains(deleted, name) {
			kept = append(kept, unencrypted(name))
		}
	}
	return func(name string) bool {
		return newest.InSeries(name) && name <= horizon && !slices.Contains(kept, name)
	}
}

// resticProblems are what is wrong with restic on this peer, or with the repository.
func (s *Scheduler) resticProblems() []Problem {
	if s.cfg.Settings.Restic.Address == "" {
		return nil
	}
	if err := restic.Installed(); err != nil {
		return []Problem{{ID: "backup/restic", What: s.cfg.Self + " cannot back up its volumes",
			Do: err.Error() + ", on every peer"}}
	}
	// A record that cannot be read is backup/schedule's to tell.
	if r, err := readRecord(s.cfg.Store); err == nil && r.Restic != "" {
		return []Problem{{ID: "backup/restic", What: "the restic repository could not be pruned or checked: " + r.Restic,
			Do: "run `restic check` on it for details. If its server refuses deletions, run `rookery backup schedule " +
				"--restic-append-only`, or set backup-restic-append-only. `rookery backup schedule --now` tries again"}}
	}
	return nil
}
