package schedule

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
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

// resticLedger is how reading the data of a repository goes. After each backup the next part is read.
type resticLedger struct {
	Address string `json:"address,omitempty"` // without a password
	Due     bool   `json:"due,omitempty"`
	Parts   int    `json:"parts,omitempty"` // how many have been read
	// Failed is why the last part was not read; "": it was. Damaged: the reason is in the repository.
	Failed  string `json:"failed,omitempty"`
	Damaged bool   `json:"damaged,omitempty"`
}

// saved notes a backup to a repository; "": to none.
func (r *resticLedger) saved(address string) {
	if address != r.Address {
		*r = resticLedger{Address: address}
	}
	r.Due = address != ""
}

// scrubRestic reads the next part. One with damage is read again after each backup, until it is repaired.
func (s *Scheduler) scrubRestic(term, ctx context.Context, r resticLedger) error {
	of := int(max(1, min(longestPeriod/s.cfg.Settings.Every, restic.MaxParts)))
	part := restic.Part{N: r.Parts%of + 1, Of: of, Rate: readRate}
	err := s.cfg.ReadRestic(ctx, part)
	switch r.Due = false; {
	case term.Err() != nil:
		return nil // the next leader reads it
	case ctx.Err() != nil && !r.Damaged: // it has given way to a backup, and would do so each time
		r.Parts++
	case err == nil:
		r.Parts, r.Failed, r.Damaged = r.Parts+1, "", false
		s.cfg.Log.Info("restic data read back", "component", "backup", "part", part.N, "of", part.Of)
	case errors.Is(err, restic.ErrDamaged) || !r.Damaged:
		r.Failed, r.Damaged = err.Error(), errors.Is(err, restic.ErrDamaged)
		s.cfg.Log.Error("restic data was not read back", "component", "backup", "err", err)
	}
	_, err = s.noteLedger(term, func(l *ledger) { l.Restic = r })
	return err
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
	// A record that cannot be read is admin/backup/schedule's to tell.
	l, err := readLedger(s.cfg.Store)
	if err != nil || l.Restic.Address != s.cfg.Settings.Restic.String() {
		l = ledger{}
	}
	if l.Restic.Damaged {
		return []Problem{{ID: "backup/restic", Critical: true,
			What: "the restic repository is damaged, so even new backups may lack files, and none expires: " + l.Restic.Failed,
			Do: "check its disk. Repair it as `restic check --read-data` advises, and run `rookery backup schedule --now`; " +
				"or begin a new one with `rookery backup schedule --restic REPOSITORY`"}}
	}
	if r, err := readRecord(s.cfg.Store); err == nil && r.Restic != "" {
		return []Problem{{ID: "backup/restic", What: "the restic repository could not be pruned or checked: " + r.Restic,
			Do: "run `restic check` on it for details. If its server refuses deletions, run `rookery backup schedule " +
				"--restic-append-only`, or set backup-restic-append-only. `rookery backup schedule --now` tries again"}}
	}
	if l.Restic.Failed != "" {
		return []Problem{{ID: "backup/restic", What: "the data in the restic repository could not be read back: " + l.Restic.Failed,
			Do: "when the cause is gone, `rookery backup schedule --now` tries again"}}
	}
	return nil
}
