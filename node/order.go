package node

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
)

// StartOrder holds back a pod that starts again where it ran, as after a reboot or by an order, and so passes no scheduling gate.
type StartOrder interface {
	// Await blocks until the workloads that the pod depends on are back, it has waited long enough, or ctx ends. It
	// returns the dependencies without which the pod starts. own returns the status of a pod of this peer, which the API
	// may not have; nil: there is none yet. waits is told what the pod waits for, whenever that changes.
	Await(ctx context.Context, pod *v1.Pod, own func(types.UID) *v1.PodStatus, waits func(string)) (without []string)
}

// startHold is the wait of one sandbox for [StartOrder].
type startHold struct {
	sandbox string // its ID
	orders  string // see [worker.orderedStarts]
	waits   string // for what; empty: the wait is over
	cancel  context.CancelFunc
}

// holdStart begins the wait for the dependencies of a pod that has got a new sandbox or an order to start, or
// ends it. Called with mu.
func (w *worker) holdStart() {
	s := w.view.sandbox
	wanted := s != nil && s.Running && w.ending.halt.Since.IsZero()
	orders := w.orderedStarts()
	if w.hold != nil && (!wanted || w.hold.sandbox != s.ID || w.hold.orders != orders) {
		w.hold.cancel()
		w.hold = nil
	}
	if w.hold != nil || !wanted || w.a.cfg.StartOrder == nil || orders == "" && !w.startsAgain() {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	hold, pod := &startHold{sandbox: s.ID, orders: orders, waits: "waits for its dependencies", cancel: cancel}, w.pod
	w.hold = hold
	tell := func(waits string) {
		w.mu.Lock()
		hold.waits = waits
		w.mu.Unlock()
		w.kick()
	}
	w.a.spawn(func() {
		without := w.a.cfg.StartOrder.Await(ctx, pod, w.a.ownStatus, tell)
		if ctx.Err() != nil {
			return
		}
		for _, missing := range without {
			w.a.events.Eventf(pod, v1.EventTypeWarning, "DependencyMissing", "The pod starts without %s", missing)
		}
		tell("")
	})
}

// startsAgain tells whether a pod with dependencies on other pods has run on this peer, but no container with
// dependencies has started in its present sandbox. Called with mu.
func (w *worker) startsAgain() bool {
	ran, depends := false, false
	for name, m := range w.memory {
		if len(m.Options.DependsOn) > 0 && plan.Newest(w.view.sandbox, name) != nil {
			return false
		}
		ran = ran || m.Attempt >= 0 && m.Fate != plan.Stays && !m.OwesStart() && !m.Renewed && len(m.Options.DependsOn) > 0
		depends = depends || dependsOnOtherPods(m)
	}
	return ran && depends
}

func dependsOnOtherPods(m *plan.Memory) bool {
	return slices.ContainsFunc(m.Options.DependsOn, func(d podoptions.Dependency) bool { return d.Kind != "" })
}

// orderedStarts joins the IDs of the orders that wait for other pods. Called with mu.
func (w *worker) orderedStarts() (ids string) {
	for _, c := range w.pod.Spec.Containers {
		if m := w.memory[c.Name]; m.AwaitsDependencies() && dependsOnOtherPods(m) {
			ids += m.Order.ID
		}
	}
	return ids
}

// heldFor is [plan.Input.Held]. Called with mu.
func (w *worker) heldFor() string {
	if w.hold == nil {
		return ""
	}
	return w.hold.waits
}

// ownStatus returns the status that this daemon last computed for a pod, or nil. The caller must not change it.
func (a *Agent) ownStatus(uid types.UID) *v1.PodStatus {
	w := a.worker(uid)
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reports.status
}

// Reported tells whether the API has a status from this daemon for each pod of this peer. Until then it may have
// one from before a reboot. It does not block.
func (a *Agent) Reported() bool {
	if !a.api.informer.HasSynced() {
		return false
	}
	pods, _ := a.api.pods.List(labels.Everything()) // a cache does not fail
	return !slices.ContainsFunc(pods, func(pod *v1.Pod) bool {
		return pod.Spec.NodeName == a.cfg.Name && (a.ownStatus(pod.UID) == nil || a.writer.owesFirst(pod.UID))
	})
}

// owesFirst tells whether a pod's status waits to be written, and this daemon has written none before.
func (w *writer) owesFirst(uid types.UID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wanted[uid] != nil && w.written[uid] == nil
}
