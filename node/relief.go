package node

import (
	"context"
	"errors"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/localfiles"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// What was stopped has that long to be gone before the machine is looked at again, as in kubelet.
	podCleanup, podCleanupPoll = 30 * time.Second, time.Second
	// relapseTime is how soon a pod has to be restarted for pressure again to count as too large for this peer.
	relapseTime = 10 * time.Minute
	// moveTime bounds the requests for one move, since memory is not watched meanwhile.
	moveTime = 5 * time.Second
)

// relief stops pods for resource pressure, one at a time, and only if that frees what is short or their successors can
// start on another peer. It belongs to the goroutine of [pressure.run].
type relief struct {
	a *Agent
	// Since the pressure began:
	told    map[string]bool                  // the events of the Node, by reason and resource
	measure map[eviction.Threshold]time.Time // when pods are measured again, after none could be stopped

	restarted map[types.UID]time.Time // pods of which a container was, within relapseTime
	moving    *worker                 // the pod that was moved last; nil: none
	moveAgain time.Time               // when a move is tried again, after none was possible
}

func newRelief(a *Agent) *relief {
	return &relief{
		a: a, told: map[string]bool{}, measure: map[eviction.Threshold]time.Time{}, restarted: map[types.UID]time.Time{},
	}
}

// reset is called while nothing is short.
func (r *relief) reset() {
	clear(r.told)
	clear(r.measure)
	r.moving = nil
}

// relieve does one thing about a threshold that is met. It reports whether that has freed something, and then returns
// when it is free.
func (r *relief) relieve(ctx context.Context, t eviction.Threshold, seen eviction.Observations) bool {
	left, known := seen[t.Signal]
	if !known || t.Missing(left) <= 0 || time.Now().Before(r.measure[t]) {
		return false
	}
	r.tellOnce("EvictionThresholdMet", t, "Attempting to reclaim %s", t.Resource())
	began := time.Now()
	candidates := r.candidates(ctx, t)
	if ctx.Err() != nil {
		return false
	}
	took := time.Since(began)
	holders, others := eviction.Plan(t, left, candidates, sameDisk(r.a.cfg.Dir, r.a.node.store()))
	for _, c := range holders {
		if r.stop(ctx, t, seen, c) {
			return true
		}
	}
	if t.OnDisk() { // measuring files is expensive
		r.measure[t] = time.Now().Add(min(max(measureAgain, measureShare*took), measureLate))
	}
	if !r.moveOne(ctx, t, others) {
		r.tellOnce("EvictionNotPossible", t, "The peer is low on %s, and stopping a pod would not help: %s",
			t.Resource(), advice(t.Resource()))
	}
	return false
}

func (r *relief) tellOnce(reason string, t eviction.Threshold, format string, args ...any) {
	if key := reason + string(t.Resource()); !r.told[key] {
		r.told[key] = true
		r.a.events.Eventf(r.a.nodeRef(), v1.EventTypeWarning, reason, format, args...)
	}
}

// candidates measures the running pods.
func (r *relief) candidates(ctx context.Context, t eviction.Threshold) (all []eviction.Candidate) {
	hung := false
	for w, snap := range r.a.snapshots() {
		if !snap.active() {
			continue
		}
		pod := snap.pod
		keeps := func(c v1.Container) bool { return r.a.layers.Keeps(pod, snap.options, c.Name) }
		c := eviction.Candidate{Pod: pod, KeepsFiles: slices.ContainsFunc(pod.Spec.Containers, keeps)}
		if !hung { // else it would take as long
			u, err := snap.meter().usage(ctx, t.OnDisk())
			hung = errors.Is(err, context.DeadlineExceeded)
			if err == nil {
				c.Usage = &u
			} else if !errors.Is(err, runtime.ErrNotFound) && ctx.Err() == nil {
				r.a.log.Warn("read usage of pod", "pod", w.name, "err", err)
			}
		}
		all = append(all, c)
	}
	return all
}

// stop frees what a pod holds: by a restart of its largest container where that is enough, else by its eviction.
func (r *relief) stop(ctx context.Context, t eviction.Threshold, seen eviction.Observations, c eviction.Candidate) bool {
	w := r.a.worker(c.Pod.UID)
	if w == nil {
		return false
	}
	message, notes := eviction.Message(t, []eviction.Threshold{t}, seen, c.Pod, c.Usage)
	grace := hardGrace
	if t.Grace > 0 {
		grace = min(plan.PodGrace(c.Pod), r.a.cfg.Resources.Eviction.MaxPodGrace)
	}
	if !t.OnDisk() {
		id, err := w.restartLargest(ctx, t, message, grace)
		if err != nil {
			r.a.log.Warn("read usage of pod", "pod", w.name, "err", err)
			return false
		}
		if id != "" {
			r.a.log.Warn("container is restarted", "pod", w.name, "reason", message)
			r.await(ctx, w, func() bool { return !runs(w.snapshot().sandbox, id) })
			if r.relapses(c.Pod.UID) {
				r.moveOne(ctx, t, []eviction.Candidate{c})
			}
			return true
		}
	}
	if !w.evict(message, grace, disruptedNow(message), notes) {
		return false
	}
	r.await(ctx, w, w.discarded)
	return true
}

// relapses notes that a container of the pod was restarted, and reports whether one was within relapseTime before.
func (r *relief) relapses(uid types.UID) bool {
	for other, at := range r.restarted {
		if time.Since(at) > relapseTime {
			delete(r.restarted, other)
		}
	}
	_, before := r.restarted[uid]
	r.restarted[uid] = time.Now()
	return before
}

// await returns when what was stopped is gone, or after [podCleanup]. It always pauses first, so that the next
// observation of the machine is not one from the moment of the stop.
func (r *relief) await(ctx context.Context, w *worker, gone func() bool) {
	for deadline := time.Now().Add(podCleanup); backoff.Sleep(ctx, podCleanupPoll) && !gone(); {
		if time.Now().After(deadline) {
			r.a.log.Warn("a pod takes long to stop", "pod", w.name)
			return
		}
	}
}

// moveOne evicts the first of the pods that another peer can run and that lose no files by it, unless one is still on
// its way. It reports whether one is now.
func (r *relief) moveOne(ctx context.Context, t eviction.Threshold, pods []eviction.Candidate) bool {
	if time.Now().Before(r.moveAgain) {
		return r.moving != nil
	}
	if r.moving != nil && !r.moving.discarded() {
		return true
	}
	// Also after a move: its successor is bound by then, and counts in the next decision.
	r.moving, r.moveAgain = nil, time.Now().Add(lookAtMachine)
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	for _, c := range pods {
		w := r.a.worker(c.Pod.UID)
		if w == nil || w.snapshot().underPressure || c.KeepsFiles || localfiles.Volume(c.Pod) != "" || ctx.Err() != nil {
			continue
		}
		to, err := r.a.refuge(ctx, c.Pod)
		if to != "" {
			err = r.a.requestEviction(ctx, c.Pod)
		}
		if err != nil {
			r.a.log.Warn("move a pod from a peer under pressure", "pod", w.name, "err", err)
		} else if to != "" {
			r.a.events.Eventf(c.Pod, v1.EventTypeWarning, evicted, "The node was low on resource: %s, and %s has room", t.Resource(), to)
			r.moving = w
			return true
		}
	}
	return false
}

// advice is what a person can do about a shortage.
func advice(short v1.ResourceName) string {
	switch short {
	case v1.ResourceMemory:
		return "find what else uses memory with `ps aux --sort=-rss | head` and stop it, or add memory"
	case "pids":
		return "see with `ps -eLf` what other than pods has so many processes and threads, and end it, " +
			"or raise the sysctl kernel.pid_max"
	}
	return "`rookery status` says what fills the disk"
}
