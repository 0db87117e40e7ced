// Package updatehold keeps the old pods of a workload running while its new version cannot start. It concerns only the
// updates that may stop the last ready pod. Kubernetes' controllers still do the work: they read workloads through the
// informers of this package, which show a held one with a strategy that replaces no pod. See docs/design/stops.md.
package updatehold

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller"

	"github.com/rundigitalplatform/rookery/api/health"
)

// Fetch has a peer get the images of a pod, if possible that of its nodeName, and keep them for a workload.
type Fetch func(ctx context.Context, workload string, pod *corev1.Pod) error

// Config is for one life of one controller. All fields but Fetch and DiskFault are required.
type Config struct {
	Informers informers.SharedInformerFactory
	// Admin reads what pods need, and writes conditions. Creator is who creates the pods, as admission has to see it.
	Admin, Creator kubernetes.Interface
	// Fetch is nil if images are not to be checked.
	Fetch Fetch
	// DiskFault says why no container could start on a peer's disks now, or returns "".
	DiskFault func(ctx context.Context, peer string) string
	Log       *slog.Logger
}

// kind is what differs between Deployments, StatefulSets and DaemonSets.
type kind interface {
	// get returns a workload as its controller would see it without a hold.
	get(key cache.ObjectName) (health.Workload, error)
	// update returns nil if the workload has none to check. previous is the revision of its hold, or empty.
	update(w health.Workload, previous string) *update
}

// resumer is a kind whose controller cannot start the previous version when it has no pods.
type resumer interface {
	resume(ctx context.Context, w health.Workload, previous string) error
}

// Holder decides about the updates of one kind. It may be used concurrently.
type Holder struct {
	checker
	kind   kind
	synced []cache.InformerSynced
	wake   chan struct{}
	pulls  sync.WaitGroup

	mu     sync.Mutex
	ctx    context.Context // of Run, once the caches are synced
	states map[cache.ObjectName]*state
}

// state is what is known of a workload that has an update to check. A new leader begins with the stored hold.
type state struct {
	uid  types.UID
	turn sync.Mutex // is held for a decision, and guards the rest

	hold       health.Hold
	template   string // the hash of the one that was checked last
	generation int64  // of the workload at the last decision
	passed     bool   // that template could start, so its update is not checked again
	// since is when the template was first checked, and due when the check is repeated.
	since, due time.Time
	pull       *pull
	written    string // the resourceVersion whose conditions were changed last
}

func newHolder(cfg Config, k kind, more ...cache.InformerSynced) *Holder {
	core := cfg.Informers.Core().V1()
	h := &Holder{kind: k, wake: make(chan struct{}, 1), states: map[cache.ObjectName]*state{}}
	h.checker = checker{cfg, core.Nodes().Lister()}
	h.synced = append(more, core.Nodes().Informer().HasSynced, core.Pods().Informer().HasSynced,
		core.PersistentVolumes().Informer().HasSynced)
	return h
}

// Run waits for the informers, which have to be started, and then runs the controller until ctx ends. Meanwhile it
// repeats the checks of held updates.
func (h *Holder) Run(ctx context.Context, run func(context.Context)) {
	if slices.ContainsFunc(h.synced, func(is cache.InformerSynced) bool { return !is() }) &&
		!cache.WaitForCacheSync(ctx.Done(), h.synced...) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	h.mu.Lock()
	h.ctx = ctx
	h.mu.Unlock()
	var repeating sync.WaitGroup
	repeating.Go(func() { h.repeat(ctx) })
	defer func() {
		h.mu.Lock() // no pull begins after this
		cancel()
		h.mu.Unlock()
		repeating.Wait()
		h.pulls.Wait()
	}()
	run(ctx)
}

// repeat has no timer running while no update is held.
func (h *Holder) repeat(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		case <-again:
		}
		h.mu.Lock()
		keys := slices.Collect(maps.Keys(h.states))
		h.mu.Unlock()
		again = nil
		for _, key := range keys {
			_, previous, err := h.view(key)
			failed := err != nil && !apierrors.IsNotFound(err)
			if failed && !apierrors.IsConflict(err) && ctx.Err() == nil {
				h.Log.Warn("the hold of an update could not be decided, trying again", "workload", key.String(), "err", err)
			}
			if failed || previous != "" {
				again = time.After(firstRecheck)
			}
		}
	}
}

func (h *Holder) poke() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// view returns a workload, and the revision that it keeps if its update is held. It blocks for the first check of a
// template, so that the controller never sees an unchecked one. A change of the hold is written to the workload, which
// has its controller look at it again.
func (h *Holder) view(key cache.ObjectName) (w health.Workload, previous string, _ error) {
	w, err := h.kind.get(key)
	h.mu.Lock()
	ctx, s := h.ctx, h.states[key]
	h.mu.Unlock()
	if s != nil && (apierrors.IsNotFound(err) || err == nil && s.uid != w.GetUID()) {
		s.turn.Lock()
		s.forgetPull()
		s.turn.Unlock()
		h.drop(key, s)
		s = nil
	}
	// Before Run only event handlers ask, which look for owners.
	if err != nil || ctx == nil || s == nil && health.HoldOf(w.Object) == (health.Hold{}) && h.update(w, "") == nil {
		return w, "", err
	}
	s = h.stateOf(key, w)
	s.turn.Lock()
	defer s.turn.Unlock()
	if w, err = h.kind.get(key); err != nil { // another decision may have taken a while
		return w, "", err
	}
	pending := h.decide(ctx, w, s)
	if err := errors.Join(ctx.Err(), h.record(ctx, w, s)); err != nil {
		h.poke()
		return w, "", err
	}
	if !pending && health.HoldOf(w.Object) == (health.Hold{}) {
		h.drop(key, s)
	}
	if r, is := h.kind.(resumer); is && s.hold.Previous != "" {
		err = r.resume(ctx, w, s.hold.Previous)
	}
	return w, s.hold.Previous, err
}

func (h *Holder) update(w health.Workload, previous string) *update {
	if w.GetDeletionTimestamp() != nil || w.GetAnnotations()[health.UpdateCheckAnnotation] == "off" {
		return nil
	}
	return h.kind.update(w, previous)
}

func (h *Holder) stateOf(key cache.ObjectName, w health.Workload) *state {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.states[key] == nil {
		h.states[key] = &state{uid: w.GetUID(), hold: health.HoldOf(w.Object)}
	}
	return h.states[key]
}

func (h *Holder) drop(key cache.ObjectName, s *state) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.states[key] == s {
		delete(h.states, key)
	}
}

// decide brings the state up to date, and tells whether the workload has an update that has stopped no pod yet.
// A hold begins only for a pod that is ready. It then lasts whatever becomes of that pod, or a reboot would end it.
func (h *Holder) decide(ctx context.Context, w health.Workload, s *state) (pending bool) {
	u := h.update(w, s.hold.Previous)
	if u == nil {
		s.hold, s.template, s.passed = health.Hold{}, "", false
		s.forgetPull()
		return false
	}
	if template := controller.ComputeHash(w.Template, nil); template != s.template {
		s.template, s.passed, s.since, s.due = template, false, time.Now(), time.Time{}
	}
	if s.generation != w.GetGeneration() { // whoever changes it may have removed the obstacle
		s.generation, s.due = w.GetGeneration(), time.Time{}
	}
	if s.passed || time.Now().Before(s.due) && !s.pull.hasNews() || len(u.successors) == 0 && s.hold.Previous != "" {
		return true
	}
	was := s.hold
	if s.hold = h.obstacle(ctx, w, u, s); s.hold.Reason == "" {
		s.passed = true
		s.forgetPull()
		return true
	}
	s.hold.Previous, s.due = u.previous, time.Now().Add(pause(s.since, firstRecheck, lastRecheck))
	if was.Reason != s.hold.Reason {
		h.Log.Info("an update is held", "workload", nameOf(w), "reason", s.hold.Reason, "message", s.hold.Why)
	}
	h.poke()
	return true
}

func nameOf(w health.Workload) string { return w.Kind + " " + w.GetNamespace() + "/" + w.GetName() }
