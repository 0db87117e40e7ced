package schedule

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/thread"
)

// readRate is in bytes a second: a fraction of what USB 2 and a Raspberry Pi's SHA-256 manage.
const readRate = 8 << 20

// redoGap is the time between two backups that replace lost ones: the destination may lose each at once.
const redoGap = time.Hour

// scrubber keeps the ledger of one destination, and reads its backups back between those of the schedule.
type scrubber struct {
	s     *Scheduler
	store blobstore.Store
	own   backup.Info // Cluster and Series
	log   *slog.Logger
}

func (s *Scheduler) newScrubber() (*scrubber, error) {
	to := s.cfg.Settings
	store, err := blobstore.OrOpen(to.Store, to.To)
	if err != nil {
		return nil, err
	}
	id, err := s.cfg.Taker.ClusterID()
	return &scrubber{s, store, backup.Info{Cluster: id, Series: s.series()}, s.cfg.Log.With("component", "backup")}, err
}

func (c *scrubber) policy() policy { return policy{c.s.cfg.Settings, c.own, time.Now().UTC()} }

// survey lists the destination, and notes what has appeared, changed or vanished. If that fails, nothing is concluded.
func (c *scrubber) survey(ctx context.Context) (ledger, []blobstore.File, error) {
	listed, err := c.store.List(ctx)
	if err != nil {
		return ledger{}, nil, err
	}
	to := c.s.cfg.Settings
	place := to.To
	if to.Store == nil && filepath.IsAbs(place) { // nobody has tried whether the peers share it
		place = c.s.cfg.Self + ":" + place
	}
	l, err := c.s.noteLedger(ctx, func(l *ledger) { l.survey(c.policy(), place, listed) })
	if err != nil { // as on a full disk, which is no reason to make no backup
		c.log.Warn("backups", "err", err)
	}
	c.mark(ctx, l, listed)
	return l, listed, nil
}

// mark has a [backup.DamageMarker] beside each flawed backup, and beside no other of this cluster.
func (c *scrubber) mark(ctx context.Context, l ledger, listed []blobstore.File) {
	missing := map[string]string{}
	for _, f := range listed {
		if !l.sound(f.Name) {
			missing[backup.DamageMarker(f.Name)] = f.Name + " " + l.Files[f.Name].describe() + "\n"
		}
	}
	var failed error
	for _, f := range listed {
		if _, wanted := missing[f.Name]; wanted {
			delete(missing, f.Name)
		} else if strings.HasPrefix(f.Name, backup.DamageMarker(backup.Prefix(c.own.Cluster))) {
			failed = errors.Join(failed, c.store.Remove(ctx, f.Name))
		}
	}
	for name, text := range missing {
		failed = errors.Join(failed, c.store.Put(ctx, name, strings.NewReader(text), int64(len(text))))
	}
	if failed != nil {
		c.log.Warn("the markers of damaged backups are out of date", "err", failed)
	}
}

// idle reads back what is due, and sleeps. It returns when a backup is due: after next, or because the newest is lost.
func (s *Scheduler) idle(term context.Context, next time.Duration) {
	ctx, cancel := context.WithTimeout(term, next)
	defer cancel()
	for ctx.Err() == nil {
		wait, redo, err := s.scrub(term, ctx)
		if err != nil && ctx.Err() == nil { // if it lasts, the next backup fails, which is a problem
			wait = retryIn(err)
			s.cfg.Log.Warn("backups are not read back, trying again", "component", "backup", "err", err, "in", wait)
		}
		if redo {
			backoff.Sleep(ctx, time.Until(s.redone.Add(redoGap)))
			s.redone = time.Now()
			return
		}
		backoff.Sleep(ctx, wait)
	}
}

// scrub reads one file or one part of the restic repository, or says how long that can wait. ctx is term until the
// next backup.
func (s *Scheduler) scrub(term, ctx context.Context) (wait time.Duration, redo bool, _ error) {
	if err := s.checkMounts(ctx); err != nil {
		return 0, false, err
	}
	c, err := s.newScrubber()
	if err != nil {
		return 0, false, err
	}
	l, listed, err := c.survey(ctx)
	if err != nil || l.Redo {
		return 0, l.Redo, err
	}
	file, wait := l.next(c.policy(), listed)
	if wait > 0 && l.Restic.Due && s.cfg.ReadRestic != nil && l.Restic.Address == s.cfg.Settings.Restic.String() {
		return 0, false, s.scrubRestic(term, ctx, l.Restic)
	} else if wait > 0 {
		return wait, false, nil
	}
	r := c.read(ctx, file, l.Files[file.Name].Sum == "")
	if ctx.Err() != nil {
		return 0, false, nil
	}
	l, err = s.noteLedger(ctx, func(l *ledger) { l.note(c.policy(), file.Name, r) })
	if e := l.Files[file.Name]; e.Flaw != "" || r.failed != nil {
		c.log.Error("a backup was not read back as it was written", "name", file.Name, "flaw", e.describe(),
			"err", errors.Join(r.failed, r.broken))
	} else if r.sum != "" {
		c.log.Info("backup read back", "name", file.Name, "bytes", r.bytes)
	}
	return 0, false, err
}

// read sums a file up. One that is unknown, since the schedule has not written it, is checked by its own checksums.
func (c *scrubber) read(ctx context.Context, f blobstore.File, unknown bool) (r reading) {
	file, err := c.store.Get(ctx, f.Name)
	if errors.Is(err, fs.ErrPermission) {
		return reading{}
	} else if err != nil {
		return reading{failed: err}
	}
	defer file.Close()
	blobstore.Uncache(file)
	defer blobstore.Uncache(file)
	to, sum := c.s.cfg.Settings, newSummer()
	// A file that took longer than the interval would always give way to the next backup, and never be read.
	in := &paced{ctx: ctx, r: io.TeeReader(file, sum), rate: max(readRate, 4*float64(f.Bytes)/to.Every.Seconds())}
	r.failed = thread.Run(func() error {
		lowerDiskPriority()
		if unknown {
			r.broken = backup.Intact(in, to.Key)
		}
		_, err := io.Copy(io.Discard, in)
		return err
	})
	r.sum, r.bytes = sum.String(), sum.bytes
	return r
}

// lowerDiskPriority gives this thread the lowest priority of the best-effort class: see ioprio_set(2). Its priority
// for the processor stays, because the garbage collector stops the whole daemon until every thread has run.
func lowerDiskPriority() {
	const process, lowest = 1, 2<<13 | 7
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, process, 0, lowest) // the rate is bounded anyway
}

// paced reads at most rate bytes a second, until ctx ends. Its first error stays.
type paced struct {
	ctx  context.Context
	r    io.Reader
	rate float64
	owed time.Duration
	err  error
}

func (p *paced) Read(b []byte) (n int, _ error) {
	if p.owed > 50*time.Millisecond { // a timer for each read would cost more than the read
		backoff.Sleep(p.ctx, p.owed)
		p.owed = 0
	}
	if p.err == nil {
		p.err = p.ctx.Err()
	}
	if p.err == nil {
		n, p.err = p.r.Read(b)
	}
	p.owed += time.Duration(float64(n) / p.rate * float64(time.Second))
	return n, p.err
}

// summer is the checksum and the size of what is written to it.
type summer struct {
	hash  hash.Hash
	bytes int64
}

func newSummer() *summer { return &summer{hash: sha256.New()} }

func (s *summer) Write(b []byte) (int, error) {
	s.bytes += int64(len(b))
	return s.hash.Write(b)
}

func (s *summer) String() string { return hex.EncodeToString(s.hash.Sum(nil)) }
