package pipeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/internal/window"
)

// A commit is named "KIND-N", which is also its digest. It has the items web and extra-N, and every other one a claim.
const (
	good      = "good"
	crashes   = "crashes"   // without touching its data
	ruins     = "ruins"     // its data, and crashes
	hangs     = "hangs"     // is never ready
	late      = "late"      // is ready for a while, and then crashes
	broken    = "broken"    // does not render
	refused   = "refused"   // by the dry run
	noImage   = "noimage"   // cannot be pulled
	hookFails = "hookfails" // like halfApply, and must not be applied again
	halfApply = "halfapply" // applies extra-N, and fails before web
)

func kindOf(commit string) string { return strings.Split(commit, "-")[0] }

func itemsOf(commit string) []delivery.Item {
	items := []delivery.Item{{Kind: "ConfigMap", Name: "extra-" + commit}, {Kind: "Deployment", Namespace: "shop", Name: "web"}}
	if commit[len(commit)-1]%2 == 0 {
		items = append(items, delivery.Item{Kind: "Claim", Name: commit})
	}
	return items
}

type snapshot struct {
	armed, taken, ruined, restored, held bool
	of                                   string // the version that started after it
}

// world is an origin and a cluster with one application, and checks the promises at each call.
type world struct {
	t      *testing.T
	rand   *rand.Rand
	source delivery.Source // as it is stored
	memo   Memo
	trace  []string

	head     string
	offline  bool
	stateful bool
	full     bool // no snapshot can be taken
	busy     bool // a restore is refused
	// deadly is the chance of a call to end the run, and calls how many there are until one does, if positive.
	deadly float64
	calls  int
	kill   func()

	fetched     string
	stored      map[string]bool
	objects     map[delivery.Item]bool
	web         string // its version
	since       time.Time
	ruined      bool
	checkpoints map[string]*snapshot
	edits       int
	writes      int
	hooks       int
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), stateful: seed%4 != 3,
		stored: map[string]bool{}, objects: map[delivery.Item]bool{}, checkpoints: map[string]*snapshot{},
	}
	w.source.Name, w.source.Namespace, w.source.Generation = "site", delivery.SiteNamespace, 1
	w.source.Spec.Timeout.Duration = 2 * time.Minute
	return w
}

func (w *world) fatalf(format string, args ...any) {
	w.t.Helper()
	status, _ := json.MarshalIndent(w.source.Status, "", " ")
	w.t.Fatalf("%s\n%s\n%s", strings.Join(w.trace[max(0, len(w.trace)-60):], "\n"), status, fmt.Sprintf(format, args...))
}

func (w *world) note(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !strings.HasPrefix(line, "health") && !strings.HasPrefix(line, "outcomes") {
		w.trace = append(w.trace, time.Now().Format(time.TimeOnly)+" "+line)
	}
}

// call has the effect unless the run is killed before it. The run may also be killed after it.
func (w *world) call(ctx context.Context, name string, effect func() error) (err error) {
	for _, step := range []func() error{nil, effect} {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if step != nil {
			w.note("%s", name)
			err = step()
		}
		if name != "health" && name != "outcomes" { // hundreds of them, which change nothing
			w.calls--
		} else if w.calls == 0 {
			w.calls = -1
		}
		if w.calls == 0 || w.rand.Float64() < w.deadly {
			w.note("killed at %s", name)
			w.calls = -1
			w.kill()
			return ctx.Err()
		}
	}
	return err
}

func (w *world) copied() *delivery.Source {
	text, _ := json.Marshal(w.source)
	source := &delivery.Source{}
	if err := json.Unmarshal(text, source); err != nil {
		w.t.Fatal(err)
	}
	return source
}

// pass lets time go by, with the runs that are due in it. After a kill another peer goes on, which has no memo.
func (w *world) pass(d time.Duration) {
	for end, runs := time.Now().Add(d), 0; time.Now().Before(end); runs++ {
		if runs > 100+int(d/time.Second) {
			w.fatalf("the runs follow each other without a pause")
		}
		ctx, kill := context.WithCancel(context.Background())
		w.kill = kill
		site := Site{w, w, w, w.save, func(context.Context, *delivery.Source) bool { return !time.Now().Before(end) }}
		again, err := Run(ctx, site, w.copied(), &w.memo, slog.New(slog.DiscardHandler))
		if ctx.Err() != nil {
			w.memo, again = Memo{}, 3*time.Second
		} else if err != nil {
			w.fatalf("run: %v", err)
		}
		kill()
		time.Sleep(min(again, time.Until(end)))
	}
}

func (w *world) edit(change func(*delivery.Spec)) {
	change(&w.source.Spec)
	w.source.Generation++
	w.note("USER: hold %q, window %q", w.source.Spec.Hold, w.source.Spec.Window)
}

func (w *world) ask(request delivery.Request) {
	request.ID = fmt.Sprint(len(w.trace))
	text, _ := json.Marshal(request)
	w.source.Annotations = map[string]string{delivery.RequestAnnotation: string(text)}
	w.note("USER: %s", text)
}

func (w *world) push(kind string) string {
	w.head = fmt.Sprint(kind, "-", len(w.trace))
	w.note("USER: push %s", w.head)
	return w.head
}

func (w *world) save(ctx context.Context, source *delivery.Source) error {
	return w.call(ctx, "save "+source.Status.Conditions[0].Message, func() error {
		was, is := w.source.Status, source.Status
		if plan.PhaseOf(is) == delivery.Preparing && plan.PhaseOf(was) != delivery.Preparing {
			open, _ := window.Parse(w.source.Spec.Window)
			if w.source.Spec.Hold != "" || !open.Open(time.Now()) && !is.Next.Urgent {
				w.fatalf("an update begins on hold, or outside of the window")
			}
		}
		if is.Current != nil && kindOf(is.Current.Digest) != good {
			w.fatalf("%s counts as good", is.Current.Name)
		}
		w.writes++
		w.source.Status = is
		w.source = *w.copied()
		return nil
	})
}

func (w *world) Latest(ctx context.Context) (string, error) {
	return w.head, w.call(ctx, "latest", func() error {
		if w.offline {
			return fmt.Errorf("no route from port %d", 30000+w.rand.IntN(30000))
		}
		return nil
	})
}

func (w *world) Fetch(ctx context.Context) (delivery.Revision, error) {
	w.fetched = w.head
	return delivery.Revision{Digest: w.head, Version: delivery.Version{ID: w.head, Name: w.head}}, w.call(ctx, "fetch", func() error {
		if kindOf(w.head) == broken {
			return &StepError{delivery.StepRender, w.head, errors.New("no YAML")}
		}
		return nil
	})
}

func (w *world) Store(ctx context.Context) error {
	return w.call(ctx, "store", func() error { w.stored[w.fetched] = true; return nil })
}

func (w *world) Retain(ctx context.Context, digests []string) error {
	return w.call(ctx, "retain", func() error {
		for digest := range w.stored {
			if !slices.Contains(digests, digest) {
				delete(w.stored, digest)
			}
		}
		return nil
	})
}

func (w *world) failsIf(ctx context.Context, name, digest, kind string) error {
	return w.call(ctx, name+" "+digest, func() error {
		if kindOf(digest) == kind {
			return errors.New(kind)
		}
		return nil
	})
}

func (w *world) Preview(ctx context.Context, digest string) (plan.Preview, error) {
	return plan.Preview{Items: itemsOf(digest), Changed: itemsOf(digest)}, w.failsIf(ctx, "preview", digest, refused)
}

func (w *world) Pull(ctx context.Context, digest string) error {
	return w.failsIf(ctx, "pull", digest, noImage)
}

func (w *world) Items(ctx context.Context, digest string) ([]delivery.Item, error) {
	return itemsOf(digest), w.failsIf(ctx, "items", digest, "")
}

func (w *world) held() bool {
	for _, s := range w.checkpoints {
		if s.held {
			return true
		}
	}
	return false
}

func (w *world) Apply(ctx context.Context, digest string, revert bool) error {
	return w.call(ctx, "apply "+digest, func() error {
		status := w.source.Status
		switch {
		case !w.stored[digest], slices.Contains([]string{broken, refused, noImage}, kindOf(digest)):
			w.fatalf("%s is applied", digest)
		case w.held() && !revert:
			w.fatalf("an apply would wait for pods that are held")
		case status.Update == nil && w.source.Spec.Hold != "":
			w.fatalf("drift is corrected on hold")
		}
		for _, item := range itemsOf(digest) {
			if !slices.Contains(status.Inventory, item) {
				w.fatalf("%s is created, and no inventory has it", item)
			}
			if item.Name == "web" && kindOf(digest) == halfApply {
				return errors.New("a webhook says no")
			} else if item.Name == "web" && kindOf(digest) == hookFails {
				w.hooks++
				return &FinalError{errors.New("the migration has failed")}
			}
			w.objects[item] = true
		}
		if w.web != digest {
			w.web = digest
			w.start()
		}
		return nil
	})
}

// start starts a pod of web, after a snapshot if one is armed.
func (w *world) start() {
	if w.held() {
		return
	}
	for _, s := range w.checkpoints {
		if s.armed && w.full {
			return
		} else if s.armed && !s.taken {
			s.taken, s.ruined, s.of = true, w.ruined, w.web
		}
	}
	w.since, w.ruined = time.Now(), w.ruined || w.stateful && kindOf(w.web) == ruins
}

func (w *world) Prune(ctx context.Context, gone []delivery.Item, withData bool) (retained []delivery.Item, _ error) {
	err := w.call(ctx, "prune", func() error {
		for _, item := range gone {
			switch {
			case withData || item.Name == "web":
				w.fatalf("%s is pruned", item)
			case item.Kind != "Claim":
				delete(w.objects, item)
			case w.objects[item]:
				retained = append(retained, item)
			}
		}
		return nil
	})
	return retained, err
}

func (w *world) Health(ctx context.Context, _ []delivery.Item) (ailing []plan.Ailment, _ error) {
	age, kind := time.Since(w.since), kindOf(w.web)
	crashing := kind == crashes || kind == ruins || w.ruined || kind == late && age > 20*time.Second
	if crashing || kind == hangs || age < 3*time.Second || w.held() {
		ailing = []plan.Ailment{{Item: itemsOf(good)[1], Why: "not ready", Failed: crashing && age > 30*time.Second}}
	}
	return ailing, w.call(ctx, "health", func() error { return nil })
}

func (w *world) Fingerprint(ctx context.Context, _ []delivery.Item) (string, error) {
	return fmt.Sprint(w.edits), w.call(ctx, "fingerprint", func() error { return nil })
}

func (w *world) Arm(ctx context.Context, name string, _ []delivery.Item) ([]delivery.Checkpoint, error) {
	if !w.stateful || w.web == "" {
		return nil, ctx.Err()
	}
	return []delivery.Checkpoint{{Namespace: "shop", Name: name}}, w.call(ctx, "arm", func() error {
		if w.checkpoints[name] == nil {
			w.checkpoints[name] = &snapshot{armed: true}
		} else if !w.checkpoints[name].armed {
			w.fatalf("a checkpoint is armed twice")
		}
		return nil
	})
}

func (w *world) each(ctx context.Context, name string, all []delivery.Checkpoint, do func(delivery.Checkpoint, *snapshot)) error {
	return w.call(ctx, name, func() error {
		for _, c := range all {
			do(c, w.checkpoints[c.Name])
		}
		return nil
	})
}

func (w *world) Outcomes(ctx context.Context, all []delivery.Checkpoint) (outcomes []plan.Outcome, _ error) {
	err := w.each(ctx, "outcomes", all, func(c delivery.Checkpoint, s *snapshot) {
		served := kindOf(s.of) == good || kindOf(s.of) == late
		outcomes = append(outcomes, plan.Outcome{Checkpoint: c, Taken: s.taken, Started: s.taken, Served: served, Restored: s.restored})
		if w.full && s.armed {
			outcomes[len(outcomes)-1].Blocked = "the disk is full"
		}
	})
	return outcomes, err
}

func (w *world) Close(ctx context.Context, all []delivery.Checkpoint) error {
	return w.each(ctx, "close", all, func(_ delivery.Checkpoint, s *snapshot) {
		if s.armed = false; w.full {
			w.start()
		}
	})
}

func (w *world) Restore(ctx context.Context, all []delivery.Checkpoint) ([]string, error) {
	if w.busy && !w.held() {
		return nil, &NotRestoredError{Later: true, Err: errors.New("a pod uses the volume")}
	}
	return []string{"kept"}, w.each(ctx, "restore", all, func(_ delivery.Checkpoint, s *snapshot) {
		request, _ := plan.Pending(&w.source)
		asked := slices.ContainsFunc(w.trace, func(line string) bool { return strings.Contains(line, "withData") })
		if !s.taken || !asked && !request.WithData && (kindOf(s.of) == good || kindOf(s.of) == late) {
			w.fatalf("data is taken back that %s has served with", s.of)
		}
		if !s.restored {
			s.restored, s.held, w.ruined = true, true, s.ruined
		}
	})
}

func (w *world) Release(ctx context.Context, all []delivery.Checkpoint) error {
	return w.each(ctx, "release", all, func(_ delivery.Checkpoint, s *snapshot) {
		if w.web != w.source.Status.Current.Digest {
			w.fatalf("%s starts on the restored data", w.web)
		}
		if s.held {
			s.held = false
			w.start()
		}
	})
}
