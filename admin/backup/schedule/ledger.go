package schedule

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// ledgerKey is the store's key of [ledger]. It is not part of [record], which a leader of an earlier version rewrites.
const ledgerKey = "/rookery/backup-checksums"

const (
	// longestPeriod is how long any stored data goes unread at most.
	longestPeriod = 30 * 24 * time.Hour
	// settleTime is how long a file that the schedule did not write has to be unchanged: it may still be being copied.
	settleTime = time.Minute
	// readTries reads in a row have to fail, each after the destination has answered, before a file is unreadable.
	readTries = 3
	// lossShown is how long a backup that was lost is a problem, unless a person requests a new one.
	lossShown = 7 * 24 * time.Hour
)

// flaw is what is wrong with a stored backup; "": nothing is known. It is stored, and completes "the backup …".
type flaw string

const (
	damaged    flaw = "is damaged"
	unreadable flaw = "cannot be read"
	vanished   flaw = "has vanished"
)

// ledger has the checksums of the stored backups, and what reading them back has found.
type ledger struct {
	// Place is where the files were last listed.
	Place string           `json:"place,omitempty"`
	Files map[string]entry `json:"files,omitempty"`
	// Redo: the newest scheduled backup has got a flaw, and none was made since.
	Redo   bool         `json:"redo,omitempty"`
	Restic resticLedger `json:"restic,omitzero"`
}

// entry is about one file.
type entry struct {
	// Sum is the SHA-256 of the file as it was written, or else as it was first read; "": it is not known yet.
	Sum   string `json:"sha256,omitempty"`
	Bytes int64  `json:"bytes,omitempty"` // that Sum is of
	// Stored is the file's time at the last listing. Read is when it was last read; zero: not since it has changed.
	Stored time.Time `json:"stored,omitzero"`
	Read   time.Time `json:"read,omitzero"`
	// Failures counts the last reads in a row that have failed.
	Failures int `json:"failures,omitempty"`

	Flaw   flaw   `json:"flaw,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Found is when the flaw was, and Request the [Settings.Request] of that time.
	Found   time.Time `json:"found,omitzero"`
	Request string    `json:"request,omitempty"`
}

// policy is what the ledger's decisions depend on, beside the files.
type policy struct {
	Settings
	own backup.Info // Cluster and Series
	now time.Time
}

func readLedger(store raftstore.Store) (ledger, error) {
	l := ledger{Files: map[string]entry{}}
	err := load(store, ledgerKey, &l)
	return l, err
}

// noteLedger changes the ledger. One that cannot be read is written anew.
func (s *Scheduler) noteLedger(ctx context.Context, change func(*ledger)) (ledger, error) {
	l, err := readLedger(s.cfg.Store)
	if err != nil {
		s.cfg.Log.Warn("backups", "err", err)
	}
	change(&l)
	return l, put(ctx, s.cfg.Store, ledgerKey, l)
}

// Damaged says by name what is wrong with those backups that must not be relied on, from a peer's copy of the store.
func Damaged(store raftstore.Store) (map[string]string, error) {
	l, err := readLedger(store)
	all := map[string]string{}
	for _, name := range l.flawed() {
		all[name] = l.Files[name].describe()
	}
	return all, err
}

func (e entry) describe() string {
	if e.Detail == "" {
		return string(e.Flaw)
	}
	return fmt.Sprintf("%s (%s)", e.Flaw, e.Detail)
}

// flawed are names, sorted.
func (l ledger) flawed() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.Files)), l.sound)
}

func (l ledger) sound(name string) bool { return l.Files[name].Flaw == "" }

// good are the names without a flaw, in their order.
func (l ledger) good(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !l.sound(name) })
}

// series are the names of the schedule's own backups, sorted.
func (l ledger) series(own backup.Info) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.Files)), func(name string) bool { return !own.InSeries(name) })
}

// judge gives a file a flaw, or none.
func (l *ledger) judge(p policy, name string, found flaw, detail string) {
	e := l.Files[name]
	if found == "" {
		e.Found, e.Request = time.Time{}, ""
	} else if e.Flaw == "" {
		e.Found, e.Request = p.now, p.Request
		series := l.series(p.own)
		l.Redo = l.Redo || len(series) > 0 && name == series[len(series)-1]
	}
	e.Flaw, e.Detail = found, detail
	l.Files[name] = e
}

// survey compares the ledger with the files that are listed at a place.
func (l *ledger) survey(p policy, place string, listed []blobstore.File) {
	there := map[string]bool{}
	for _, f := range listed {
		if !backup.IsOf(p.own.Cluster, f.Name) {
			continue
		}
		e := l.Files[f.Name]
		if !e.Stored.IsZero() && !e.Stored.Equal(f.At) || e.Flaw == vanished {
			e.Read, e.Failures = time.Time{}, 0
		}
		e.Stored = f.At.UTC()
		l.Files[f.Name], there[f.Name] = e, true
		if e.Sum != "" && e.Bytes != f.Bytes { // which even a write-only bucket tells
			l.judge(p, f.Name, damaged, fmt.Sprintf("it has %d bytes, and had %d", f.Bytes, e.Bytes))
		} else if e.Flaw == vanished {
			l.judge(p, f.Name, "", "")
		}
	}
	// A leader that has died meanwhile, or one of an earlier version, may have deleted these without a note.
	expired := backup.Old(l.series(p.own), p.own.Cluster, p.Keep)
	for name, e := range l.Files {
		switch {
		case there[name]:
		case place != l.Place, !p.own.InSeries(name), // whoever makes a backup by hand may delete it
			e.Flaw == "" && slices.Contains(expired, name),
			e.Flaw != "" && (e.Request != p.Request || p.now.Sub(e.Found).Abs() > lossShown):
			delete(l.Files, name)
		default:
			l.judge(p, name, cmp.Or(e.Flaw, vanished), e.Detail)
		}
	}
	l.Place = place
}

// wait is how long reading a file back can wait. A scheduled one is read in the middle of its life, so that each
// interval reads about two, however many are kept.
func (e entry) wait(p policy, name string) time.Duration {
	since, period := e.Read, longestPeriod
	switch {
	case e.Failures > 0 && e.Failures < readTries:
		period = retryAfter
	case e.Read.IsZero() && e.Sum == "":
		since, period = e.Stored, settleTime
	case e.Read.IsZero():
		return 0
	case e.Flaw != "": // its disk may be well again
		period = max(settleTime, min(period, p.Every))
	case p.own.InSeries(name) && float64(p.Keep)*float64(p.Every)/2 < float64(period):
		period = max(settleTime, time.Duration(p.Keep)*p.Every/2)
	}
	if since.After(p.now.Add(settleTime)) { // a clock was wrong
		return 0
	}
	return max(0, period-max(0, p.now.Sub(since)))
}

// next is the listed file to read back first, and in how long; "": there is none. Of those that are due it is the one
// that has been unread for longest, and then the newest.
func (l ledger) next(p policy, listed []blobstore.File) (first blobstore.File, wait time.Duration) {
	wait = longestPeriod
	for _, f := range listed {
		if e, known := l.Files[f.Name]; known {
			w := e.wait(p, f.Name)
			if w < wait || w == wait && !e.Read.After(l.Files[first.Name].Read) {
				first, wait = f, w
			}
		}
	}
	return first, wait
}

// reading is the outcome of reading a file back. The zero value is that the destination is write-only.
type reading struct {
	sum   string
	bytes int64
	// failed: it was not read to its end. broken: its own checksums do not match.
	failed, broken error
}

// note takes in a reading of a file.
func (l *ledger) note(p policy, name string, r reading) {
	e := l.Files[name]
	found, detail, failures := flaw(""), "", 0
	switch {
	case r.failed != nil:
		found, detail = e.Flaw, e.Detail
		if failures = e.Failures + 1; failures >= readTries && found == "" {
			found, detail = unreadable, r.failed.Error()
		}
	case r.sum == "":
		found, detail = e.Flaw, e.Detail
	case r.broken != nil:
		found, detail = damaged, "its checksums do not match"
	case e.Sum == "":
		e.Sum, e.Bytes = r.sum, r.bytes
	case e.Sum != r.sum:
		found, detail = damaged, "its checksum has changed"
	}
	e.Read, e.Failures = p.now, failures
	l.Files[name] = e
	l.judge(p, name, found, detail)
}

// forget drops a file that retention has deleted. A flaw stays, so that a new backup does not hide a failing disk.
func (l *ledger) forget(name string) {
	if l.sound(name) {
		delete(l.Files, name)
	}
}
