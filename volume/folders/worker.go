package folders

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/host/inotify"
	"github.com/rundigitalplatform/rookery/internal/tick"
)

const (
	// look is how often a folder is looked at although nothing is known to have changed.
	look = time.Minute
	// tries is how often a request fails before it is answered with the error. A single file fails at once while
	// its volume fails over, and gets more.
	tries, fileTries = 3, 9
)

var (
	errNoClaim  = errors.New("its claim is gone: `rookery volumes points` lists what it can be restored from")
	errNoVolume = errors.New("its volume has no files yet: run `rookery compose up -d` on its machine")
)

// worker keeps one folder as its claim asks.
type worker struct {
	*Manager
	wake chan struct{}
	seen atomic.Pointer[outcome]
	// flushed: a verb waits for the next pass.
	flushed atomic.Bool

	busy      sync.Mutex // guards the rest
	record    *record
	failures  int            // in a row
	request   folder.Request // the last
	attempts  int            // at that, which have failed
	stoppedBy string         // the error with which that was given up
	waiting   bool           // for the pods of a claim that was deleted
	submitted bool           // the last pass was an operation
	ended     bool
	// snapshotted is the hash of a single file's content that has a restore point, until the file is attached.
	snapshotted string
	trimmed     trimming
	behind      leftBehind
	shown       map[string]int // the processes, by container, that have got its mount
	lag
	parent       *os.File // of an attached file
	sealer       net.Conn // see [worker.armSeal]
	watcher      net.Conn // see [worker.showDirectly]
	sealedAtBoot *string  // the path that the unit has of this folder; nil: not known
}

// outcome is a folder after a pass.
type outcome struct {
	folder.Entry
	kept     []string
	err      error
	retired  bool
	move     stage
	stopped  string            // see [worker.stoppedBy]
	edited   bool              // see [leftBehind]
	deleted  bool              // it is released, and gone
	watchers []inotify.Process // see [watching]
}

func (w *worker) report(err error) {
	r := w.record
	now := &outcome{
		Entry: r.Entry, kept: r.kept(), err: err, retired: r.Retired, move: r.Move, stopped: w.stoppedBy,
		edited: w.behind.edited && r.Phase == covered, deleted: r.isDeleted(), watchers: r.StaleWatchers,
	}
	now.State = r.state()
	w.seen.Store(now)
}

func (w *worker) run(ctx context.Context) {
	defer w.leave()
	for ctx.Err() == nil {
		err := w.update(ctx)
		w.busy.Lock()
		r, pause, ended, mounted := *w.record, tick.Next(look), w.ended, w.mounted
		switch {
		case isBusy(err):
			pause, w.failures = time.Second, 0
		case w.submitted && r.File && w.failures > 3*fileTries: // each try is written to every peer's disk
		case err != nil && (r.File || r.Phase == covered && !hasCover(&r)): // its disk may be mounted late
			pause = backoff.Delay(w.failures, 200*time.Millisecond, 5*time.Second)
		case err != nil: // a try may copy much
			pause = backoff.Delay(w.failures, 200*time.Millisecond, 5*look)
		case w.waiting:
			pause = 2 * time.Second
		case mounted && !w.database:
			pause = mountedLook
		}
		if w.busy.Unlock(); ended {
			return
		}
		resting, end := context.WithTimeout(ctx, pause)
		var watching sync.WaitGroup
		if err == nil && r.File && r.Phase == covered && !mounted {
			watching.Go(func() { w.awaitFile(resting, &r); end() })
		}
		select {
		case <-resting.Done():
		case <-w.wake:
		}
		end()
		watching.Wait()
	}
}

// leave mounts a single file that its service writes to: nobody copies it while the daemon is stopped.
func (w *worker) leave() {
	w.busy.Lock()
	defer w.busy.Unlock()
	if w.ended {
		return
	}
	if err := errors.Join(w.follow(), w.mountFile()); err != nil {
		w.cfg.Log.Warn("a mounted file may be outdated until the next start", "path", w.record.Path, "err", err)
	}
	w.disarmSeal()
}

func (w *worker) update(ctx context.Context) error {
	w.busy.Lock()
	defer w.busy.Unlock()
	if w.ended {
		return nil
	}
	err := w.remount() // first: that needs no cluster
	if w.claims.HasSynced() && w.record.isMoving() && err == nil {
		err = w.resumeMove(ctx)
	}
	if w.claims.HasSynced() && w.record.isMoving() {
		err = errors.Join(err, w.tellStalled(ctx, err))
	} else if w.claims.HasSynced() && !w.record.Retired {
		err = w.reconcile(ctx, err)
	}
	if w.record.Retired && len(w.record.kept()) == 0 {
		err = w.end(ctx, nil)
	}
	if !w.ended {
		if err := w.record.trackWatchers(); err != nil {
			w.cfg.Log.Warn("it is not known which programs watch a folder's former files", "path", w.record.Path, "err", err)
		}
	}
	if w.parent == nil || w.record.Phase != covered {
		w.holdParent()
	}
	if err == nil && !w.ended && !w.record.isMoving() {
		err = w.deleteHiddenOnRequest(ctx)
		if err := w.watchHidden(ctx); err != nil {
			w.cfg.Log.Warn("it is not known whether a folder's hidden files are written to", "path", w.record.Path, "err", err)
		}
		if err := w.trim(ctx); err != nil {
			w.cfg.Log.Warn("deleted files still take room in a folder's hidden directory", "path", w.record.Path, "err", err)
		}
		if err := w.weigh(); err != nil {
			w.cfg.Log.Warn("it is not known how much room a folder's hidden files take", "path", w.record.Path, "err", err)
		}
	}
	err = errors.Join(err, w.armSeal(), w.showReaders(ctx))
	if w.failures++; err == nil {
		w.failures = 0
	} else if w.failures == tries {
		w.cfg.Log.Warn("a live folder is not as it should be", "path", w.record.Path, "err", err)
	}
	w.prepareBoot()
	w.report(err)
	return err
}

func (w *worker) tries() int {
	if w.record.File {
		return fileTries
	}
	return tries
}

// publish saves the record, and has the claim say the same.
func (w *worker) publish(ctx context.Context, claim *v1.PersistentVolumeClaim, answer func(*folder.Status)) error {
	w.prepareBoot()
	w.report(w.seen.Load().err)
	return errors.Join(w.record.save(), w.change(ctx, claim, func(c *v1.PersistentVolumeClaim) {
		if !w.isForeign(c) {
			w.setStatus(c, w.record, answer)
		}
	}))
}
