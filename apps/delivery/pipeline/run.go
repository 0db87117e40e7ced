package pipeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

// turn is how long a run watches before it lets other Sources have a turn.
const turn = 20 * time.Second

// Memo is what a peer remembers between two runs. Without it, a run does more work to the same end.
type Memo struct {
	// Began is when the interval began, under the Source's generation, and Done are the actions taken in it.
	Began      time.Time
	Generation int64
	Done       map[plan.Action]bool
	// Latest is what the origin had at the last Fetch. If that was of no use, it is fetched again at Retry.
	Latest  string
	Retry   time.Time
	Backoff time.Duration
	// Renamed is true if it came during an update and was nothing new. It is fetched again afterwards, for its name.
	Renamed bool
	// Of is the update and phase that Watched and Attempts are of.
	Of       string
	Watched  plan.Watched
	Attempts int
	// Fingerprint is of the inventory when it last had no drift, and Retained are the revisions that the cluster has.
	Fingerprint string
	Retained    []string
}

type run struct {
	Site
	source *delivery.Source
	status *delivery.Status
	memo   *Memo
	log    *slog.Logger

	saved      string // the status as the cluster has it
	disposable bool   // see plan.Seen
	looked     time.Time
}

// Run works on a Source, and returns when the next run is due. It updates the Source and the memo. An error is one of
// the cluster's API, such as a conflict with an edit of the Source; all else is in the status.
func Run(ctx context.Context, site Site, source *delivery.Source, memo *Memo, log *slog.Logger) (again time.Duration, _ error) {
	r := &run{Site: site, source: source, status: &source.Status, memo: memo, log: log}
	r.saved = r.text()
	plan.Clear(r.status, delivery.StepRun) // a run that gets as far as saving has disproved it
	steps := map[plan.Action]func(context.Context) error{
		plan.Answer: r.answer, plan.Fetch: r.fetch, plan.Pull: r.pull, plan.Begin: r.begin, plan.Prepare: r.prepare,
		plan.Apply: r.apply, plan.Watch: r.watch, plan.Restore: r.restore, plan.Revert: r.revert, plan.Mend: r.mend,
	}
	started := time.Now()
	r.keepTime(started)
	for {
		action := plan.Next(source, plan.Seen{Done: memo.Done, Disposable: r.disposable}, time.Now())
		if action == plan.Rest {
			return r.rest(ctx)
		}
		if err := steps[action](ctx); err != nil {
			return 0, fmt.Errorf("%s: %w", action, err)
		}
		if err := r.save(ctx); err != nil {
			return 0, err
		}
		memo.Done[action] = true
		if action == plan.Watch || memo.Attempts > 0 { // these repeat, however long the interval is
			if time.Since(started) > turn || r.Edited(ctx, source) {
				return 0, nil
			}
			r.keepTime(time.Now())
		}
	}
}

// keepTime begins a new interval when the last one is over, the clock was set back, or the Source was edited.
func (r *run) keepTime(now time.Time) {
	m := r.memo
	if since := now.Sub(m.Began); since < 0 || since >= r.source.Spec.Every() || m.Generation != r.source.Generation {
		if since < 0 || m.Generation != r.source.Generation {
			m.Retry = time.Time{}
			m.Latest = ""
		}
		m.Began, m.Generation, m.Done = now, r.source.Generation, nil
	}
	if m.Done == nil {
		m.Done = map[plan.Action]bool{}
	}
}

func (r *run) rest(ctx context.Context) (again time.Duration, _ error) {
	if err := r.save(ctx); err != nil {
		return 0, err
	}
	if needed := plan.Digests(*r.status); !slices.Equal(needed, r.memo.Retained) {
		if err := r.Retain(ctx, needed); err != nil {
			return 0, fmt.Errorf("delete old revisions: %w", err)
		}
		r.memo.Retained = needed
	}
	now := time.Now()
	due := r.memo.Began.Add(r.source.Spec.Every())
	if opens := plan.Opens(r.source, now); r.status.Next != nil && opens.After(now) && opens.Before(due) {
		due = opens
	}
	return max(due.Sub(now), 0), nil
}

// save writes the status if it has changed. If that fails, the memo must not claim what the status does not know.
func (r *run) save(ctx context.Context) error {
	before := ""
	if ready := meta.FindStatusCondition(r.status.Conditions, delivery.ConditionReady); ready != nil {
		before = ready.Reason
	}
	plan.Report(r.source, time.Now())
	if r.text() == r.saved {
		return nil
	}
	if err := r.Save(ctx, r.source); err != nil {
		r.memo.Latest, r.memo.Fingerprint, r.memo.Done, r.memo.Attempts = "", "", nil, 0
		return fmt.Errorf("write status: %w", err)
	}
	r.saved = r.text()
	if state, message := plan.State(r.source); state != before {
		r.log.Info("source changed state", "state", state, "message", message)
	}
	return nil
}

func (r *run) text() string {
	text, _ := json.Marshal(r.status) // strings, numbers and times
	return string(text)
}

// record notes the failure of a step, or forgets it if err is nil. It reports whether the step has succeeded.
func (r *run) record(step delivery.Step, revision string, err error) bool {
	if err == nil {
		plan.Clear(r.status, step)
		return true
	}
	plan.Record(r.status, failure(step, revision, err))
	return false
}

func failure(step delivery.Step, revision string, err error) delivery.Failure {
	_, final := errors.AsType[*FinalError](err)
	f := delivery.Failure{
		Step: step, Revision: revision, Message: err.Error(), Since: metav1.Now(), Final: final && step == delivery.StepApply,
	}
	if refusal, is := errors.AsType[*delivery.PortsError](err); is {
		f.Ports = refusal.Ports
	}
	return f
}
