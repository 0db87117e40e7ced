package rollout

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

// TestWalk has a user release, scale, pause, promote and go back at random moments. [world.act] has the invariants. In the
// end there is what the user asked for, or the version before if that cannot run or was aborted.
func TestWalk(t *testing.T) {
	runs := 2000
	if testing.Short() {
		runs = 100
	}
	for seed := range uint64(runs) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				w.settle()
				for range 2 + w.IntN(8) {
					w.user()
					if w.IntN(4) == 0 {
						w.settle()
					}
					for range w.IntN(60) {
						w.act(w.IntN(4))
					}
				}
				w.end()
			})
		})
	}
}

// settle lets an hour pass.
func (w *world) settle() {
	for range 6 {
		for calm := 0; calm < 2; calm++ { // until nothing is left to do: then time may jump
			before := w.describe()
			w.inherits = false
			for _, who := range w.Perm(4) {
				w.act(who)
			}
			if w.describe() != before || !w.inherits || w.startable() {
				calm = -1
			}
		}
		time.Sleep(10 * time.Minute)
	}
	if next := newSet(w.d, w.sets); next != nil && available(next) == util.GetReplicaCountForReplicaSets(w.sets) {
		w.proven[w.version()] = true
	}
}

// startable tells whether a version lacks pods that will come.
func (w *world) startable() bool {
	for _, s := range w.sets {
		if available(s) < scale(s) && !w.bad(hashOf(s)) {
			return true
		}
	}
	return false
}

func (w *world) user() {
	switch n := w.IntN(14); {
	case n < 4:
		w.release()
	case n < 6:
		w.d.Spec.Replicas = new(int32(1 + w.IntN(8)))
		w.d.Generation++
		w.say("THE USER WANTS %d PODS", *w.d.Spec.Replicas)
	case n < 9:
		w.goBack()
	case n == 9:
		w.d.Annotations[UpdateAnnotation], w.inherits = ways[w.IntN(len(ways))], false
		w.d.Generation++
		w.say("THE USER WANTS %q", w.d.Annotations[UpdateAnnotation])
	case n == 10:
		w.d.Spec.Paused = !w.d.Spec.Paused
		w.d.Generation++
		w.say("THE USER SETS PAUSED: %v", w.d.Spec.Paused)
	default:
		w.command([]string{"promote", "promote", "pause", "abort", "retry"}[w.IntN(5)])
	}
}

func (w *world) release() {
	v := strconv.FormatInt(w.d.Generation+1, 10)
	w.apply(v)
	kind := []string{"good", "good", "good", "late", "crashes", "never"}[w.IntN(6)]
	switch kind {
	case "late":
		w.secret[v] = time.Now().Add(time.Duration(w.IntN(200)) * time.Second)
	case "never":
		w.secret[v] = time.Now().Add(1000 * time.Hour)
	}
	w.crashes[v] = kind == "crashes"
	w.say("THE USER WANTS VERSION %s: %s", v, kind)
}

func (w *world) goBack() {
	way := w.d.Annotations[UpdateAnnotation]
	how := []string{"an old manifest", "another kubectl", "undo"}[w.IntN(3)]
	switch _, stable := Attempt(w.d, w.sets, w.way()); how {
	case "an old manifest":
		w.apply(hashOf(w.sets[w.IntN(len(w.sets))]))
	case "another kubectl":
		w.kubectlUndo(nil)
	default:
		if m := MarkOf(UnderWay(w.d, w.sets, w.way())); m != nil && !m.Passed && !m.Served && !w.d.Spec.Paused {
			w.command("abort")
		}
		w.kubectlUndo(stable)
	}
	w.say("THE USER GOES TO VERSION %s BY %s", w.version(), how)
	if w.inherits && w.d.Annotations[UpdateAnnotation] != way {
		w.fail("that has brought back %q", w.d.Annotations[UpdateAnnotation])
	}
}

// command is a verb of kubectl rollout, if there is something for it to do.
func (w *world) command(verb string) {
	next, _ := Attempt(w.d, w.sets, w.way())
	m, stepping := MarkOf(next), UnderWay(w.d, w.sets, w.way()) != nil
	if m == nil {
		return
	}
	role := next.Labels[TrafficLabel]
	switch {
	case verb == "promote" && stepping && !w.bad(w.version()):
		m.Promote(w.way(), time.Now())
	case verb == "pause" && stepping:
		m.Paused = !m.Paused
	case verb == "abort":
		m.TakeBack("asked", time.Now())
		role, w.proven[w.version()] = TrafficOld, false
	case verb == "retry" && m.Undone != "":
		m.Retry(time.Now())
	default:
		return
	}
	Write(next, m, role)
	w.say("THE USER SAYS %s", verb)
}

// end resumes, tries again and promotes until nothing waits for a person.
func (w *world) end() {
	w.say("THE USER WAITS")
	w.d.Spec.Paused = false
	w.d.Generation++
	w.command("retry")
	w.settle()
	total := *w.d.Spec.Replicas
	for range 5 {
		s := UnderWay(w.d, w.sets, w.way())
		if s == nil {
			break
		}
		if m := MarkOf(s); !m.Passed && m.Since != nil {
			if need := w.way().Steps[m.Step].pods(total); scale(s) != need || util.GetReplicaCountForReplicaSets(w.sets) != need+total {
				w.fail("a step that waits has to have %d and %d pods", need, total)
			}
		}
		w.command("promote")
		w.settle()
	}
	if got := util.GetReplicaCountForReplicaSets(w.sets); got != total || w.there() != got {
		w.fail("%d pods are wanted", total)
	}
	m := MarkOf(newSet(w.d, w.sets))
	aborted := m != nil && m.Undone == "asked" // unseen by the leader, before the template came back
	if want := map[bool]kstatus.Status{true: kstatus.FailedStatus, false: kstatus.CurrentStatus}[w.bad(w.version()) || aborted]; w.verdict() != want {
		w.fail("version %s is %s, want %s", w.version(), w.verdict(), want)
	}
}
