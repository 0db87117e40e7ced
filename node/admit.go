package node

import (
	"errors"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/spec"
)

// admission is whether the pod may run on this peer, and what it was given.
type admission struct {
	turn     int                 // of [Once], at which the API confirmed that the pod is this peer's
	admitted bool                // for as long as the pod lives
	pressed  bool                // it came during resource pressure, so the scheduler had no better peer
	booked   bool                // it is in the ledger, or was rejected
	waits    bool                // it is not booked yet, because other pods have to end first
	room     room                // why the ledger does not have what the pod requests now
	devices  map[string][]string // by container name; never changed in place
	options  string              // the digest of the options that have passed [admission.checkOptions]
}

// admit decides once in a pod's life whether it may run here. If not, the pod fails.
func (s *podState) admit() {
	a := &s.admission
	if a.booked || s.ending.begun() {
		return
	}
	if a.admitted || s.begun() { // the state file may be lost
		a.admitted, a.booked, a.waits = true, true, false
		s.a.ledger.keep(s.pod, a.devices)
		return
	}
	a.waits = true
	if other := s.a.predecessor(s.pod); other != "" {
		s.notices.record(s.podContext, "predecessor", v1.EventTypeNormal, "WaitingForVolume",
			"The evicted pod %s has to stop first: it uses the same claim", other)
		return
	}
	given, err := s.a.admit(s.pod)
	switch no, rejected := errors.AsType[rejection](err); {
	case err == nil:
		a.admitted, a.devices, a.pressed = true, given, len(s.a.pressure.Conditions()) > 0
	case !rejected:
		s.warn("look whether a pod may run here", "err", err)
		return
	case s.a.preempt(s.pod, no):
		return
	default:
		s.event(v1.EventTypeWarning, no.reason, "%s", no.message)
		s.warn("pod is rejected", "reason", no.reason, "message", no.message)
		s.ending.giveUp(no.reason, "Pod was rejected: "+no.message, 0, nil)
	}
	a.booked, a.waits = true, false
}

func (a *Agent) admit(pod *v1.Pod) (map[string][]string, error) {
	if reason, message := spec.Rejected(pod, a.cfg.Host); reason != "" {
		return nil, rejection{reason, message}
	}
	node, err := a.node.object()
	if err != nil {
		return nil, err
	}
	if mismatch(pod, node) != nil { // the pod may have come here sooner than the label that it is here for
		if node, err = a.node.fresh(); err != nil {
			return nil, err
		}
	}
	if err := mismatch(pod, node); err != nil {
		return nil, err
	}
	return a.ledger.admit(pod, a.node.withAdvertised(node, a.node.allocatable()))
}
