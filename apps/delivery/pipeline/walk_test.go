package pipeline

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed of TestWalk")
	seeds     = flag.Uint64("seeds", 60, "how many seeds TestWalk tries")
)

// settled checks a world in which nothing has happened for long: it runs a version, has nothing else, and writes nothing.
func (w *world) settled(version, state string) {
	w.t.Helper()
	w.deadly, w.calls = 0, 0
	w.pass(6 * time.Minute)
	status := w.source.Status
	if got, message := plan.State(&w.source); got != state || w.web != version || status.Current.Digest != version {
		w.fatalf("it runs %s and is %s (%s), want %s and %s", w.web, got, message, version, state)
	}
	for item := range w.objects {
		if !slices.Contains(itemsOf(version), item) && !(item.Kind == "Claim" && slices.Contains(status.Retained, item)) {
			w.fatalf("%s is left over", item)
		}
	}
	for _, item := range itemsOf(version) {
		if !w.objects[item] {
			w.fatalf("%s is missing", item)
		}
	}
	for name, s := range w.checkpoints {
		if s.armed || s.held {
			w.fatalf("the checkpoint %s is still armed or held", name)
		}
	}
	if w.ruined || len(w.stored) > 3 {
		w.fatalf("ruined: %v; stored: %v", w.ruined, w.stored)
	}
	writes := w.writes
	w.pass(2 * time.Minute)
	w.memo = Memo{}
	if w.pass(2 * time.Minute); w.writes != writes {
		w.fatalf("%d writes at rest", w.writes-writes)
	}
}

// Each kind of commit ends the same way, at whichever call the leader dies.
func TestKilledAtEachStep(t *testing.T) {
	for kind, state := range map[string]string{
		good: plan.UpToDate, crashes: plan.Undone, ruins: plan.Undone, hangs: plan.Undone, late: plan.Undone,
		halfApply: plan.Undone, broken: plan.Failing, refused: plan.Failing, noImage: plan.Failing,
	} {
		t.Run(kind, func(t *testing.T) {
			for calls, more := 1, true; more; calls++ {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 0)
					want := w.push(good)
					w.pass(2 * time.Minute)
					if commit := w.push(kind); kind == good {
						want = commit
					}
					w.calls = calls
					w.pass(4 * time.Minute)
					more = w.calls <= 0
					w.settled(want, state)
					if r := w.source.Status.Rejected; kind == ruins && !strings.Contains(r.Data, "is back") {
						w.fatalf("it says of the data: %q", r.Data)
					}
				})
			}
		})
	}
}

func TestFailedHookRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		for i, kind := range []string{hookFails, good, hookFails} { // as the first revision, and as an update
			w.push(kind)
			if w.pass(10 * time.Minute); w.hooks != 1+i/2 {
				w.fatalf("the hook has run %d times", w.hooks)
			}
		}
	})
}

func TestNoUndoWithoutTheDataThatWasAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		first := w.push(good)
		w.pass(2 * time.Minute)
		second := w.push(good)
		w.pass(2 * time.Minute)
		w.busy = true
		w.ask(delivery.Request{Undo: true, WithData: true})
		if w.settled(second, plan.UpToDate); !strings.Contains(w.source.Status.Answer.Refused, "a pod uses") {
			w.fatalf("the answer does not say why")
		}
		w.busy = false
		w.ask(delivery.Request{Undo: true, WithData: true})
		w.settled(first, plan.Undone)
	})
}

func TestOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		first := w.push(good)
		w.pass(2 * time.Minute)
		second := w.push(good)
		w.pass(2 * time.Minute)
		w.offline = true
		third := w.push(good)
		delete(w.objects, itemsOf(second)[0])
		w.edits++
		w.settled(second, plan.Failing)
		w.ask(delivery.Request{Undo: true, WithData: true, From: second})
		w.settled(first, plan.Failing)
		w.offline = false
		w.settled(third, plan.UpToDate)
	})
}

// An undo by hand does not bring back the revision that has failed before it.
func TestUndoAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		first := w.push(good)
		for _, kind := range []string{good, crashes} {
			w.pass(5 * time.Minute)
			w.push(kind)
		}
		w.pass(5 * time.Minute)
		w.ask(delivery.Request{Undo: true})
		before := len(w.trace)
		w.settled(first, plan.Undone)
		if slices.ContainsFunc(w.trace[before:], func(line string) bool { return strings.Contains(line, "apply "+w.head) }) {
			w.fatalf("%s was applied again", w.head)
		}
	})
}

func TestWindowOpensBetweenTwoIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock begins at midnight
		w := newWorld(t, 0)
		w.edit(func(spec *delivery.Spec) { spec.Window, spec.Interval.Duration = "02:00-02:05", 7*time.Hour })
		commit := w.push(good)
		if w.pass(2*time.Hour - time.Second); w.web != "" {
			w.fatalf("it is applied before the window")
		}
		if w.pass(2 * time.Second); w.web != commit {
			w.fatalf("it is not applied when the window opens")
		}
	})
}

// TestWalk pushes, asks and kills at random. The world checks each call, and in the end the site has the last commit.
func TestWalk(t *testing.T) {
	kinds := []string{good, good, good, crashes, ruins, hangs, late, broken, refused, noImage, halfApply}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				w.push(good)
				w.pass(2 * time.Minute)
				w.deadly = float64(seed%3) / 200
				for range 40 {
					switch pick := w.rand.IntN; pick(12) {
					case 0:
						w.offline = !w.offline
					case 1:
						w.edit(func(spec *delivery.Spec) { spec.Hold = []string{"", "", "stocktaking"}[pick(3)] })
					case 2:
						w.edit(func(spec *delivery.Spec) { spec.Window = []string{"", "", "00:20-00:40"}[pick(3)] })
					case 3:
						w.ask(delivery.Request{IgnoreWindow: pick(2) == 0, Retry: pick(2) == 0})
					case 4:
						if !w.ruined { // else the user has chosen the old version on ruined data
							w.ask(delivery.Request{Undo: true, WithData: seed%2 == 0 && pick(2) == 0})
						}
					case 5:
						delete(w.objects, itemsOf(w.web)[0])
						w.edits++
					default:
						w.push(kinds[pick(len(kinds))])
					}
					w.pass(time.Duration(1+w.rand.IntN(120)) * time.Second)
				}
				w.offline = false
				w.edit(func(spec *delivery.Spec) { spec.Hold, spec.Window = "", "" })
				w.settled(w.push(good), plan.UpToDate)
			})
		})
	}
}

func TestNewerCommitEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.edit(func(spec *delivery.Spec) { spec.Timeout.Duration = time.Hour })
		for _, kind := range []string{good, hangs} {
			w.push(kind)
			w.pass(2 * time.Minute)
		}
		w.ruined = true
		w.settled(w.push(good), plan.UpToDate)
	})
}

func TestNoUpdateWithoutItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		first := w.push(good)
		w.pass(2 * time.Minute)
		w.full = true
		w.push(ruins)
		if w.settled(first, plan.Undone); !strings.Contains(w.source.Status.Rejected.Reason, "the disk is full") {
			w.fatalf("it does not say why")
		}
	})
}
