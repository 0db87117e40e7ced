package supervise

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// minPause keeps a program that always asks for the next run at once from taking a whole processor.
	minPause = 100 * time.Millisecond
	// firstRetry and lastRetry bound the delay after a run that has failed.
	firstRetry, lastRetry = time.Second, time.Minute
	// tolerated is how many runs in a row may fail before the status says so: one can meet an election or a conflict.
	tolerated = 2
)

// followed is a Source during one term. Only the loop touches it.
type followed struct {
	turn
	source stored // as it is now
	ranAs  stored // as it was when its last run began
	gone   bool
	memo   []byte
	failed int // runs in a row
	end    context.CancelFunc
}

// changed tells whether somebody has edited or asked something since the last run began.
func (f *followed) changed() bool {
	return f.ranAs.Source == nil || f.source.Generation != f.ranAs.Generation ||
		!maps.Equal(f.source.Annotations, f.ranAs.Annotations)
}

// outcome is how a run has ended.
type outcome struct {
	of     *followed
	result delivery.Result
	err    error
}

// term is the state of [Supervisor.Lead].
type term struct {
	*Supervisor
	all      []*followed
	outcomes chan outcome
	runs     sync.WaitGroup
}

// Lead follows all Sources until ctx ends, which it must with the term of leadership. Runs are killed then, and have
// ended when it returns.
func (s *Supervisor) Lead(ctx context.Context) error {
	t := &term{Supervisor: s, outcomes: make(chan outcome, maxRuns)}
	defer t.runs.Wait()
	return raftstore.OnChange(ctx, s.cfg.Store, []string{prefix}, t.loop)
}

func (t *term) loop(ctx context.Context, changes <-chan struct{}) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(t.act(ctx, time.Now())):
		case o := <-t.outcomes:
			o.of.finish(o, time.Now())
		case <-changes:
			sources, err := t.list()
			if err != nil {
				return err
			}
			t.observe(sources)
		}
	}
}

// observe takes in the Sources as they are now.
func (t *term) observe(sources []stored) {
	for _, f := range t.all {
		f.gone = true
	}
	for _, source := range sources {
		i := slices.IndexFunc(t.all, func(f *followed) bool { return f.source.UID == source.UID })
		if i < 0 {
			i, t.all = len(t.all), append(t.all, &followed{turn: turn{namespace: source.Namespace, due: time.Now()}})
		}
		f := t.all[i]
		f.source, f.gone = source, false
		f.updating = source.Status.Update != nil && source.Status.Update.Phase != delivery.Failed
		f.edited = f.runs() && source.Generation != f.ranAs.Generation
	}
}

// act begins and ends runs, and returns how long it can wait.
func (t *term) act(ctx context.Context, now time.Time) time.Duration {
	t.all = slices.DeleteFunc(t.all, func(f *followed) bool { return f.gone && !f.runs() })
	for _, f := range t.all {
		if f.gone {
			f.stop()
		} else if !f.runs() && f.changed() && f.due.After(now) {
			f.due = now
		}
	}
	begin, end := schedule(t.turns(), now)
	for _, i := range end {
		t.cfg.Log.Info("a run is ended, for another Source or a new spec", "source", t.all[i].source.String())
		t.all[i].stop()
	}
	for _, i := range begin {
		t.begin(ctx, t.all[i], now)
	}
	return nextLook(t.turns(), now)
}

func (t *term) turns() []turn {
	turns := make([]turn, len(t.all))
	for i, f := range t.all {
		turns[i] = f.turn
	}
	return turns
}

func (t *term) begin(ctx context.Context, f *followed, now time.Time) {
	ctx, f.end = context.WithCancel(ctx)
	f.began, f.ranAs = now, f.source
	source, memo, failed := f.source, f.memo, f.failed
	t.runs.Go(func() {
		result, err := t.run(ctx, source, memo)
		if err != nil && ctx.Err() == nil {
			t.complain(ctx, source, failed, err)
		}
		t.outcomes <- outcome{f, result, err}
	})
}

// complain logs the first failure of a row, and reports a row that lasts. A failure that goes on writes nothing more.
func (t *term) complain(ctx context.Context, source stored, failedBefore int, why error) {
	if failedBefore == 0 || failedBefore == tolerated {
		t.cfg.Log.Warn("a run has failed, and is repeated", "source", source.String(), "err", why)
	}
	if failedBefore < tolerated {
		return
	}
	if err := t.report(ctx, source, why); err != nil && !errors.Is(err, context.Canceled) {
		t.cfg.Log.Warn("the failure of a run cannot be reported", "source", source.String(), "err", err)
	}
}

func (f *followed) stop() {
	f.ending = true
	f.end()
}

func (f *followed) finish(o outcome, now time.Time) {
	f.end()
	switch f.memo = o.result.Memo; {
	case o.err == nil:
		f.due, f.failed, f.gaveWay = now.Add(max(o.result.Again, minPause)), 0, 0
	case f.ending:
		f.due, f.gaveWay = now, f.gaveWay+1
	default:
		f.due, f.failed = now.Add(backoff.Delay(f.failed, firstRetry, lastRetry)), f.failed+1
	}
	f.began, f.ending, f.edited = time.Time{}, false, false
}
