package node

import (
	"iter"
	"maps"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// A snapshot is the part of a pod's state that other goroutines read. Nothing changes it once it is published.
type snapshot struct {
	podContext
	gone    bool             // the API no longer has the pod
	sandbox *runtime.Sandbox // nil: there is none
	late    error            // see [view]
	status  *v1.PodStatus    // the last one computed, which the API may not have yet; nil: none
	ending  ending
	claims  claimUse

	working       bool      // a task is under way
	podTask       plan.Kind // the task for the pod as a whole; empty: none
	begun         bool      // see [podState.begun]
	parked        bool      // see [podState.parked]
	underPressure bool      // the pod was admitted during resource pressure
	awaitsDevice  bool

	devices    map[string][]string         // by container name
	containers map[string]containerSummary // by container name
	attempts   map[string]attempt          // by container ID
	probes     probes
	ran        map[string]string // see [podState]
}

// containerSummary is what other goroutines need of a container's [plan.Memory].
type containerSummary struct {
	created bool // at least once
	stays   bool // it has ended and does not restart
	halted  bool // an order keeps it from running
	pausing bool // its order is to pause
}

// publish makes the present state visible to other goroutines.
func (s *podState) publish() {
	snap := &snapshot{
		podContext: s.podContext, gone: s.gone, sandbox: s.view.sandbox, late: s.view.late, status: s.reports.status,
		ending: s.ending, claims: s.claimUse(),
		working: len(s.tasks) > 0, podTask: s.tasks.kind(wholePod), begun: s.begun(), parked: s.parked(),
		underPressure: s.admission.pressed, awaitsDevice: len(s.memory.awaitingDevices()) > 0,
		devices: s.admission.devices, containers: map[string]containerSummary{}, attempts: map[string]attempt{},
		probes: maps.Clone(s.probes), ran: maps.Clone(s.ran),
	}
	for name, m := range s.memory {
		snap.containers[name] = containerSummary{
			created: m.Attempt >= 0, stays: m.Fate == plan.Stays, halted: m.Halted(),
			pausing: m.Order.Verb == podoptions.VerbPause,
		}
	}
	for id, known := range s.attempts {
		snap.attempts[id] = *known
	}
	s.w.published.Store(snap)
	deferred := s.deferred
	s.deferred = nil
	for _, f := range deferred {
		f()
	}
}

// afterPublish calls f once the present state is published. Tasks start this way, and so do notifications of those who
// read snapshots: fencing and volumes must never see a state that is older than what the pod does. f must not block.
func (s *podState) afterPublish(f func()) { s.deferred = append(s.deferred, f) }

// snapshots yields each worker of the agent with its snapshot.
func (a *Agent) snapshots() iter.Seq2[*worker, *snapshot] {
	return func(yield func(*worker, *snapshot) bool) {
		for _, w := range a.allWorkers() {
			if !yield(w, w.snapshot()) {
				return
			}
		}
	}
}

// active reports whether the pod runs or is about to, and is not ending.
func (s *snapshot) active() bool { return s.sandbox != nil && !s.ending.begun() }

// newest returns the newest attempt of a container, or nil.
func (s *snapshot) newest(container string) *runtime.Container {
	return plan.Newest(s.sandbox, container)
}

// tornDown reports whether the pod's containers have stopped, and no cleanup is under way.
func (s *snapshot) tornDown() bool { return s.ending.torn != notTorn && s.podTask == "" }
