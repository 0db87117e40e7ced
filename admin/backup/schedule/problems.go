package schedule

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// backupTime is how long a backup may take at least before it is overdue.
const backupTime = time.Hour

// retryCure is for a backup that has failed.
const retryCure = "`rookery backup schedule --now` tries again at once, and `rookery backup schedule DESTINATION` " +
	"chooses another destination; the leader retries every ten minutes"

// Problem is what a person has to do something about, in the words of `rookery status`.
type Problem struct {
	ID, What, Do string
	// Patience is how long it may pass by itself; 0: as long as any problem. Hidden: it is not shown meanwhile.
	Patience time.Duration
	Hidden   bool
	// Critical: no backup is known to be good.
	Critical bool
}

// Problems are what is wrong with the settings and the newest backups, from this peer's copy of the store.
func (s *Scheduler) Problems() (all []Problem) {
	now, err := s.current()
	if err != nil {
		return []Problem{{ID: "backup/schedule", What: fmt.Sprintf("%s cannot make backups: %v", s.cfg.Self, err),
			Do: "if no peer can, run `rookery backup schedule --reset`, and set the schedule up again", Hidden: true}}
	}
	return now.problems()
}

func (s *Scheduler) problems() (all []Problem) {
	to := s.cfg.Settings
	if to.Off {
		return nil
	}
	if all = s.resticProblems(); to.To == "" {
		return all
	}
	if to.KeyUnshown {
		all = append(all, Problem{
			ID: "backup/keys",
			What: fmt.Sprintf("only the cluster has the passphrase of the backups in %s: "+
				"if all machines are lost, they cannot be restored", to.To),
			Do: "run `rookery backup schedule --show-key`, and keep the passphrase outside the cluster",
		})
	}
	if problem := s.trouble(); problem != nil {
		problem.ID = "backup/schedule"
		all = append(all, *problem)
	}
	if l, err := readLedger(s.cfg.Store); err == nil { // else the leader writes it anew
		all = slices.Concat(all, l.problems(to.To), l.unencrypted(to))
	}
	return all
}

// unencrypted reports the backups at the destination that earlier versions wrote without a key. Their deletion is
// advised only when the user can open the newer ones.
func (l ledger) unencrypted(to Settings) []Problem {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(l.Files)), func(name string) bool {
		return strings.HasSuffix(name, backup.Encrypted) || l.Files[name].Flaw == vanished
	})
	if len(names) == 0 || to.KeyUnshown || !strings.HasSuffix(l.Place, to.To) {
		return nil
	}
	return []Problem{{
		ID: "backup/unencrypted",
		What: fmt.Sprintf("%s has unencrypted backups (%d, such as %s): whoever reads one can become an administrator",
			to.To, len(names), names[0]),
		Do: "verify an encrypted backup, delete the files that end with " + backup.Suffix +
			", and run `rookery backup schedule --now`. If others could read them, run `rookery rotate ca`",
	}}
}

// problems is that backups at a destination are damaged or gone.
func (l ledger) problems(to string) []Problem {
	flawed := l.flawed()
	if len(flawed) == 0 || !strings.HasSuffix(l.Place, to) {
		return nil
	}
	newest := flawed[len(flawed)-1]
	p := Problem{
		ID: "backup/damaged", Critical: len(flawed) == len(l.Files),
		What: fmt.Sprintf("the backup %s in %s %s", newest, to, l.Files[newest].describe()),
		Do: "check that disk or server, and what else writes to it. Then delete any that `rookery backup list` marks as " +
			"damaged, and run `rookery backup schedule --now`; or choose another `rookery backup schedule DESTINATION`",
	}
	if len(flawed) > 1 {
		p.What += fmt.Sprintf(", and %d more are or were as well", len(flawed)-1)
	}
	if p.Critical {
		p.What += "; no good backup is left"
	}
	return []Problem{p}
}

// trouble is why there is no recent whole backup; nil: there is one.
func (s *Scheduler) trouble() *Problem {
	to := s.cfg.Settings
	if err := to.Key.CanEncrypt(); err != nil {
		return &Problem{
			What: "no backups are made: " + err.Error(),
			Do:   "change backup-key-file, and keep that file for the old backups",
		}
	}
	r, err := readRecord(s.cfg.Store)
	if err != nil {
		return &Problem{What: err.Error(), Do: "`rookery backup schedule --now` writes it again"}
	}
	if r.pending(to) { // the record is about earlier settings
		r = record{}
	}
	return r.problem(to.To, to.Every, time.Now())
}

// problem is what a person has to do something about; nil: all is well. A backup is due every so often.
func (r record) problem(to string, every time.Duration, now time.Time) *Problem {
	switch {
	case r.Unmounted.Dir != "":
		return &Problem{
			What: "the leader makes no backups: " + r.Unmounted.What(),
			Do:   "on every peer, " + r.Unmounted.Cure() + "; it is tried again every minute",
		}
	case r.Failed != "" && r.Last.IsZero():
		return &Problem{
			What: fmt.Sprintf("there is no backup in %s: %s", to, r.Failed),
			Do:   retryCure,
		}
	case r.Failed != "" && r.Tried != r.Served && r.Tried != "":
		return &Problem{What: fmt.Sprintf("the backup to %s has failed: %s", to, r.Failed), Do: retryCure}
	case r.Failed != "" && now.Sub(r.Last) > every:
		return &Problem{
			What: fmt.Sprintf("the newest backup in %s is from %s, and the next has failed: %s",
				to, r.Last.Local().Format(time.DateTime), r.Failed),
			Do: retryCure,
		}
	case r.Lacks != "":
		return &Problem{
			What: fmt.Sprintf("the newest backup in %s is incomplete: %s", to, strings.ReplaceAll(r.Lacks, "\n", "; ")),
			Do:   "when the cause is gone, `rookery backup schedule --now` makes a complete one",
		}
	case r.Failed == "" && (r.Last.IsZero() || now.Sub(r.Last) > every):
		return &Problem{
			Hidden: true, Patience: max(backupTime, every/4),
			What: fmt.Sprintf("a backup to %s is overdue", to),
			Do: "`rookery backup schedule --now` starts it again. Check that the destination does not hang, " +
				"and that all peers have this version and, if you use it, the same backup-to",
		}
	}
	return nil
}
