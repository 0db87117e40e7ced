package runner

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

const (
	// maxLines is how many of its newest lines an operation keeps, and maxLine how many bytes of each.
	maxLines, maxLine = 100, 1000
	// News is stored at most once in reportEvery, and mere progress once in progressEvery: each is a write on all peers.
	reportEvery, progressEvery = 250 * time.Millisecond, 2 * time.Second
)

// ErrSuspended is the error of all requests of a run that has made way for another.
var ErrSuspended = errors.New("the operation continues on another peer")

// Run is one call of a [Func]: its [executor.Journal], its progress meter and its way to the API. It may be used
// concurrently.
type Run struct {
	// Operation is as it was at the call.
	Operation operation.Operation

	store           *Store
	turn, work      context.Context // end when the run is suspended; work also when the operation is cancelled
	suspend, cancel context.CancelFunc
	returned        atomic.Bool

	mu     sync.Mutex
	status operation.Status // its slices and pointers are replaced, never changed
}

func newRun(ctx context.Context, store *Store, op operation.Operation) *Run {
	r := &Run{Operation: op, store: store, status: op.Status}
	r.turn, r.suspend = context.WithCancel(ctx)
	r.work, r.cancel = context.WithCancel(r.turn)
	return r
}

// begin makes sure that the run does not act on a stale record, as it might after a restart. The leader unpins the
// operation, so that its peer does not go on with it when it is back.
func (r *Run) begin(leads bool) error {
	if err := r.store.keys.Sync(r.turn); err != nil {
		return err
	}
	return r.store.write(r.turn, r.Operation.ID, func(op *operation.Operation, _ []operation.Operation) error {
		if !r.owns(op) {
			return ErrSuspended
		}
		if op.Pinned = op.Pinned && !leads; op.Cancelled {
			r.cancel()
		}
		r.Operation, r.status = *op, op.Status
		return nil
	})
}

// owns tells whether a record is still that of this run.
func (r *Run) owns(op *operation.Operation) bool {
	return op.ID != "" && op.Ended == nil && op.Pinned == r.Operation.Pinned && op.Started.Equal(r.Operation.Started)
}

// Status implements [executor.Journal].
func (r *Run) Status() (now operation.Status) {
	r.update(func(s *operation.Status) { now = *s })
	return now
}

// Enter implements [executor.Journal]. A position that cannot be stored suspends the run.
func (r *Run) Enter(at operation.Position) error {
	r.setPosition(at)
	err := r.save(false, func(*operation.Operation) {})
	if err != nil {
		r.suspend()
	}
	return err
}

func (r *Run) setPosition(at operation.Position) {
	at.Failure = printable.Cut(at.Failure, 4*maxLine)
	r.update(func(s *operation.Status) { s.Position = at })
}

// Lock implements [executor.Journal]. An urgent operation is a conflict also for a claim that this one had.
func (r *Run) Lock(claims ...string) error {
	err := r.store.write(r.turn, r.Operation.ID, func(op *operation.Operation, all []operation.Operation) error {
		if !r.owns(op) {
			return ErrSuspended
		}
		op.Claims = claims
		return op.Conflict(all, r.store.Shown)
	})
	if err == nil {
		r.update(func(s *operation.Status) { s.Claims = claims })
	} else if !errors.As(err, new(*operation.Busy)) {
		r.suspend()
	}
	return err
}

// Conflict implements [executor.Journal].
func (r *Run) Conflict(claim string) error {
	op := r.Operation
	op.Claims = []string{claim}
	return r.store.Conflict(op)
}

// Vacate implements [executor.Journal].
func (r *Run) Vacate(ctx context.Context, claims []string) (waits string, err error) {
	if r.store.Vacate == nil {
		return "", nil
	}
	return r.store.Vacate(ctx, claims)
}

// Turn implements [executor.Journal].
func (r *Run) Turn() context.Context { return r.turn }

// Write takes whole lines. It drops those that were said before, as by an earlier leader.
func (r *Run) Write(text []byte) (int, error) {
	r.update(func(s *operation.Status) { s.Lines = adding(s.Lines, strings.Split(string(text), "\n")) })
	return len(text), nil
}

// Note adds to [operation.Status.Notes].
func (r *Run) Note(texts ...string) {
	r.update(func(s *operation.Status) { s.Notes = adding(s.Notes, texts) })
}

func adding(all, more []string) []string {
	for _, line := range more {
		if line = printable.Cut(line, maxLine); line != "" && !slices.Contains(all, line) {
			all = append(slices.Clip(all), line)
		}
	}
	return all[max(0, len(all)-maxLines):]
}

// Waits says what holds the operation up; "": nothing does.
func (r *Run) Waits(why string) {
	r.update(func(s *operation.Status) { s.Waiting = printable.Cut(why, maxLine) })
}

// Progress says how far a transfer is; nil: there is none.
func (r *Run) Progress(now *operation.Progress) {
	r.update(func(s *operation.Status) { s.Reading = now })
}

// Watch reports what is read from a file as progress, until it is closed. A size of 0 is not known.
func (r *Run) Watch(label string, size int64, file io.ReadCloser) io.ReadCloser {
	return &watched{file, r, operation.Progress{Label: label, Total: size}}
}

type watched struct {
	file io.ReadCloser
	run  *Run
	now  operation.Progress
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.file.Read(p)
	w.now.Bytes += int64(n)
	w.run.Progress(new(w.now))
	return n, err
}

func (w *watched) Close() error {
	w.run.Progress(nil)
	return w.file.Close()
}

func (r *Run) update(edit func(*operation.Status)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	edit(&r.status)
}

// Suspended tells whether another run is to go on.
func (r *Run) Suspended() bool { return r.turn.Err() != nil }

// Continue stores another spec and unpins the operation. It suspends this run, also if that fails: the next one goes on
// with whichever spec is stored. The caller returns the result.
func (r *Run) Continue(spec any) error {
	encoded, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	defer r.suspend()
	return errors.Join(ErrSuspended, r.save(true, func(op *operation.Operation) { op.Spec, op.Pinned = encoded, false }))
}

// call calls a function, and stores its news meanwhile.
func (r *Run) call(f Func, log *slog.Logger) error {
	var reporting sync.WaitGroup
	defer reporting.Wait()
	done := make(chan struct{})
	defer close(done)
	reporting.Go(func() { r.report(done, log) })
	return f(r.work, r)
}

// report stores the news until done is closed.
func (r *Run) report(done <-chan struct{}, log *slog.Logger) {
	for tick, passed := time.Tick(reportEvery), time.Duration(0); ; passed += reportEvery {
		select {
		case <-done:
			return
		case <-tick:
		}
		due := passed%progressEvery == 0
		if err := r.save(due, func(*operation.Operation) {}); err != nil && due && !r.Suspended() {
			log.Warn("the progress of an operation is not stored", "err", err)
		}
	}
}

// end stores the result, and tells whether it could before the run was suspended.
func (r *Run) end(result error, log *slog.Logger) bool {
	for ; !r.Suspended(); backoff.Sleep(r.turn, recheck) {
		if err := r.saveResult(result); err == nil {
			log.Info("operation ended", "user", r.Operation.User, "err", result)
			return true
		} else if !r.Suspended() {
			log.Warn("the end of an operation is not stored yet", "err", err)
		}
	}
	return false
}

func (r *Run) saveResult(result error) error {
	return r.save(false, func(op *operation.Operation) {
		if op.Ended, op.Reading, op.Waiting, op.Failure = new(time.Now()), nil, "", ""; result != nil {
			op.Error = printable.Cut(result.Error(), 4*maxLine)
			op.Cancelled = op.Cancelled || errors.Is(result, operation.ErrCalledOff)
		}
	})
}

// save stores the status and an edit, unless another run has taken the operation over.
func (r *Run) save(withProgress bool, edit func(*operation.Operation)) error {
	return r.store.write(r.turn, r.Operation.ID, func(op *operation.Operation, _ []operation.Operation) error {
		if r.Suspended() || !r.owns(op) {
			r.suspend()
			return ErrSuspended
		} else if op.Cancelled {
			r.cancel()
		}
		now := r.Status() // within the compare-and-set, so that an older position never replaces a newer one
		if op.Lines, op.Notes, op.Waiting, op.Position = now.Lines, now.Notes, now.Waiting, now.Position; withProgress {
			op.Reading = now.Reading
		}
		edit(op)
		return nil
	})
}
