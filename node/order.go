package node

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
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
	orders  string // see [memories.orderedStarts]
	waits   string // for what; empty: the wait is over
	cancel  context.CancelFunc
}

// waitsFor returns [plan.Input.Held]. h may be nil.
func (h *startHold) waitsFor() string {
	if h == nil {
		return ""
	}
	return h.waits
}

// holdStart begins or ends the wait for the dependencies of a pod that has a new sandbox, or an order to start.
func (s *podState) holdStart() {
	sandbox, wanted, orders := s.view.sandbox, s.view.running() && !s.ending.begun(), s.memory.orderedStarts(s.pod)
	if s.hold != nil && (!wanted || s.hold.sandbox != sandbox.ID || s.hold.orders != orders) {
		s.hold.cancel()
		s.hold = nil
	}
	if s.hold != nil || !wanted || s.a.cfg.StartOrder == nil || orders == "" && !s.memory.startsAgain(sandbox) {
		return
	}
	ctx, cancel := context.WithCancel(s.w.ctx)
	hold := &startHold{sandbox: sandbox.ID, orders: orders, waits: "waits for its dependencies", cancel: cancel}
	s.hold = hold
	w, p := s.w, s.podContext
	w.spawn(func() {
		p.awaitDependencies(ctx, func(waits string) {
			w.send(func(s *podState) {
				hold.waits = waits
				s.requestStep()
			})
		})
	})
}

// awaitDependencies blocks until the pod may start or ctx ends. It passes on what the pod waits for, and at last "".
func (p podContext) awaitDependencies(ctx context.Context, waits func(string)) {
	without := p.a.cfg.StartOrder.Await(ctx, p.pod, p.a.ownStatus, waits)
	if ctx.Err() != nil {
		return
	}
	for _, missing := range without {
		p.event(v1.EventTypeWarning, "DependencyMissing", "The pod starts without %s", missing)
	}
	waits("")
}

// startsAgain reports whether a pod with dependencies on other pods has run on this peer, but no container with
// dependencies has started in its present sandbox.
func (all memories) startsAgain(sandbox *runtime.Sandbox) bool {
	ran, depends := false, false
	for name, m := range all {
		if len(m.Options.DependsOn) > 0 && plan.Newest(sandbox, name) != nil {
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

// orderedStarts joins the IDs of the orders that wait for other pods.
func (all memories) orderedStarts(pod *v1.Pod) (ids string) {
	for _, c := range pod.Spec.Containers {
		if m := all[c.Name]; m.AwaitsDependencies() && dependsOnOtherPods(m) {
			ids += m.Order.ID
		}
	}
	return ids
}

// ownStatus returns the status that this daemon last computed for a pod, or nil. The caller must not change it.
func (a *Agent) ownStatus(uid types.UID) *v1.PodStatus {
	w := a.worker(uid)
	if w == nil {
		return nil
	}
	return w.snapshot().status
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
