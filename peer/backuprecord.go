package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// backupsKey is the store's key of [backupRecord].
const backupsKey = "/rookery/backups"

// backupTime is how long a backup may take at least before it is overdue.
const backupTime = time.Hour

// backupRecord is how the backups of the schedule go: the leader makes them, and every peer can say it.
type backupRecord struct {
	// Last is when the newest backup was made; zero: none was, since this is written down.
	Last time.Time `json:"last,omitzero"`
	// Whole is the name of the newest backup that has all that it was to have.
	Whole string `json:"whole,omitempty"`
	// Lacks says what the newest backup does not have; "": nothing.
	Lacks string `json:"lacks,omitempty"`
	// Failed says why none was made at the last try; "": one was.
	Failed string `json:"failed,omitempty"`
}

// problem is what a person has to do something about; nil: all is well. A backup is due every so often.
func (r backupRecord) problem(to string, every time.Duration, now time.Time) *admin.Problem {
	switch {
	case r.Failed != "" && r.Last.IsZero():
		return &admin.Problem{What: fmt.Sprintf("there is no backup in %s: %s", to, r.Failed), Do: "mend that, or change backup-to; it is tried again every ten minutes"}
	case r.Failed != "" && now.Sub(r.Last) > every:
		return &admin.Problem{
			What: fmt.Sprintf("the newest backup in %s is of %s: %s", to, r.Last.Local().Format(time.DateTime), r.Failed),
			Do:   "mend that, or change backup-to; it is tried again every ten minutes",
		}
	case r.Lacks != "":
		return &admin.Problem{
			What: fmt.Sprintf("the newest backup in %s is not whole: %s", to, r.Lacks),
			Do:   "bring the peers back that have these volumes, or delete the claims; the next backup tries again",
		}
	case r.Failed == "" && (r.Last.IsZero() || now.Sub(r.Last) > every):
		return &admin.Problem{
			Early: admin.Hidden, Patience: max(backupTime, every/4),
			What: fmt.Sprintf("a backup to %s is overdue, and none has failed", to),
			Do:   "the leader makes them: give every peer the same backup-to; if they have it, see the leader's log",
		}
	}
	return nil
}

// outdated are those of the names, the oldest first, that can go; the newest whole backup stays as long as none is newer.
func (r backupRecord) outdated(old []string) (all []string) {
	if r.Lacks != "" && r.Whole == "" {
		return nil // which of them is whole is not known
	}
	for _, name := range old {
		if name != r.Whole {
			all = append(all, name)
		}
	}
	return all
}

func readBackupRecord(store raftstore.Store) (r backupRecord, err error) {
	kv, _ := store.Get(backupsKey)
	if kv == nil {
		return r, nil
	}
	if err := json.Unmarshal(kv.Value, &r); err != nil {
		return r, fmt.Errorf("read how the backups go: %w", err)
	}
	return r, nil
}

// write replaces the record if it has changed.
func (r backupRecord) write(ctx context.Context, store raftstore.Store) error {
	if old, err := readBackupRecord(store); err == nil && old == r {
		return nil
	}
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode how the backups go: %w", err)
	}
	if _, err := store.Txn(ctx, raftstore.Txn{{Key: backupsKey, If: raftstore.Any, Kind: raftstore.Put, Value: value}}); err != nil {
		return fmt.Errorf("write down how the backups go: %w", err)
	}
	return nil
}

// noteBackups changes the record. One that cannot be read is written anew.
func (p *Peer) noteBackups(ctx context.Context, change func(*backupRecord)) (backupRecord, error) {
	r, err := readBackupRecord(p.store)
	if err != nil {
		p.log.Warn("backups", "err", err)
	}
	change(&r)
	return r, r.write(ctx, p.store)
}

// backupProblems are what `rookery status` says of the schedule.
func (p *Peer) backupProblems() []admin.Problem {
	to := p.cfg.Backups
	if to.To == "" {
		return nil
	}
	if err := to.Key.CanEncrypt(); err != nil {
		return []admin.Problem{{ID: "backup/schedule", What: "no backups are made: " + err.Error(),
			Do: "change backup-key-file, and keep that file for the old backups"}}
	}
	r, err := readBackupRecord(p.store)
	if err != nil {
		return []admin.Problem{{ID: "backup/schedule", What: err.Error(), Do: "the next backup writes it again"}}
	}
	if problem := r.problem(to.To, to.Every, time.Now()); problem != nil {
		problem.ID = "backup/schedule"
		return []admin.Problem{*problem}
	}
	return nil
}
