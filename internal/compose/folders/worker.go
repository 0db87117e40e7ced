package folders

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/internal/compose/filesync"
	"github.com/rundigitalplatform/rookery/internal/leaf/tick"
	"github.com/rundigitalplatform/rookery/internal/objects/folder"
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
	seen atomic.Pointer[sight]
	// flushed: a verb waits for the next step.
	flushed atomic.Bool

	busy     sync.Mutex // guards the rest
	record   *record
	failures int            // in a row
	request  folder.Request // the last
	attempts int            // at that, which have failed
	waiting  bool           // for the pods of a claim that was deleted
	ended    bool
	// snapshotted is the hash of a single file's content that has a restore point, until the file is attached.
	snapshotted string
	lag
	parent       *os.File // of an attached file
	sealedAtBoot *string  // the path that the unit has of this folder; nil: not known
}

// sight is a folder after a step.
type sight struct {
	folder.Entry
	kept    []string
	err     error
	retired bool
}

func (w *worker) report(err error) {
	now := &sight{w.record.Entry, w.record.kept(), err, w.record.Retired}
	now.State = w.record.state()
	w.seen.Store(now)
}

func (w *worker) run(ctx context.Context) {
	defer w.leave()
	for ctx.Err() == nil {
		err := w.step(ctx)
		w.busy.Lock()
		r, pause, ended, mounted := *w.record, tick.Next(look), w.ended, w.mounted
		switch {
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
}

func (w *worker) step(ctx context.Context) error {
	w.busy.Lock()
	defer w.busy.Unlock()
	if w.ended {
		return nil
	}
	err := w.remount() // first: that needs no cluster
	if w.claims.HasSynced() && !w.record.Retired {
		err = w.reconcile(ctx, err)
	}
	if w.record.Retired && len(w.record.kept()) == 0 {
		err = w.end(ctx, nil)
	}
	if w.parent == nil || w.record.Phase != covered {
		w.holdParent()
	}
	if w.failures++; err == nil {
		w.failures = 0
	} else if w.failures == tries {
		w.cfg.Log.Warn("a live folder is not as it should be", "path", w.record.Path, "err", err)
	}
	w.prepareBoot()
	w.report(err)
	return err
}

// aim is the phase that a claim asks for. final: the folder is forgotten then.
func (w *worker) aim(claim *v1.PersistentVolumeClaim) (_ phase, final bool) {
	switch {
	case claim == nil || w.isForeign(claim) || claim.UID != w.record.UID && w.record.Phase == ordinary:
		return ordinary, true
	case w.isLent(claim):
		return covered, false
	case claim.DeletionTimestamp != nil:
		return ordinary, true
	}
	request, status := folder.RequestOf(claim), folder.StatusOf(claim)
	// Another project's pod may be gone only for its restart, so that project's `down` asks again.
	held := status.Answers == request && status.HeldBy != "" && !strings.HasPrefix(status.HeldBy, claim.Namespace+"/")
	if request == "" || held {
		return w.record.Phase, false
	} else if request.Wants() == folder.Attached {
		return covered, false
	}
	return ordinary, false
}

// reconcile carries out the claim's request, and answers it. failed is what has gone wrong before.
func (w *worker) reconcile(ctx context.Context, failed error) (err error) {
	r := w.record
	cached, _, _ := w.claims.GetStore().GetByKey(r.Namespace + "/" + r.Claim) // a cache has no errors
	claim, _ := cached.(*v1.PersistentVolumeClaim)
	if claim != nil && folder.RequestOf(claim) != w.request {
		w.request, w.attempts, w.failures = folder.RequestOf(claim), 0, 0
	}
	if want, final := w.aim(claim); want != r.Phase || final || claim.UID != r.UID || w.hasMissed(claim) {
		if claim, err = w.current(ctx, r.Namespace, r.Claim); err != nil {
			return err
		}
	}
	want, final := w.aim(claim)
	if claim == nil && r.Phase == covered && !r.File {
		return errNoClaim
	} else if claim != nil && claim.UID != r.UID && r.Phase != ordinary { // it was restored
		r.estrange()
		r.UID = claim.UID
	}
	var heldBy string
	switch {
	case claim != nil && w.isForeign(claim) && claim.UID == r.UID:
		if err := w.retire(ctx, claim); err != nil {
			return err
		}
		r.Retired, w.waiting = true, false
		return cmp.Or(r.save(), w.unstage())
	case want == ordinary && w.hasMissed(claim):
		if failed = w.attach(ctx, claim); failed == nil {
			heldBy, failed = w.release(ctx, claim)
		}
	case want != r.Phase && want == covered:
		failed = w.attach(ctx, claim)
	case want != r.Phase:
		heldBy, failed = w.release(ctx, claim)
	case r.File && r.Phase == covered:
		err := w.withPair(func(pair filesync.Pair) error { return w.followFile(ctx, claim, pair) })
		failed = cmp.Or(err, failed)
	}
	if failed != nil {
		w.attempts++
	}
	if w.waiting = final; final && r.Phase == ordinary && failed == nil {
		return w.end(ctx, claim)
	} else if final {
		return failed
	}
	request := folder.RequestOf(claim)
	return errors.Join(failed, w.expire(ctx), w.endLoans(ctx, claim), w.publish(ctx, claim, func(s *folder.Status) {
		switch {
		case failed == nil && s.Answers == request:
			s.Error = ""
		case failed == nil:
			s.Answers, s.Error, s.HeldBy = request, "", heldBy
		case s.Answers != request && w.attempts >= w.tries() && ctx.Err() == nil:
			s.Answers, s.Error, s.HeldBy = request, failed.Error(), ""
		}
	}))
}

func (w *worker) tries() int {
	if w.record.File {
		return fileTries
	}
	return tries
}

// hasMissed tells whether the project may have been up while this machine was away, and its folder an ordinary one.
func (w *worker) hasMissed(claim *v1.PersistentVolumeClaim) bool {
	r := w.record
	return claim != nil && claim.UID == r.UID && !w.isForeign(claim) && folder.StatusOf(claim).Answers != folder.RequestOf(claim) &&
		r.Phase != covered && !r.Fresh && !r.Importing && w.attempts < w.tries()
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
