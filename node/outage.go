package node

import (
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
)

// A container that fails may have failed for want of another pod of its namespace, such as its database, if that one was
// lost or moved at the time. The pod that has taken over tells when that was.
const (
	// beforeSuccessor is how long a pod may have been missing when its successor is created.
	beforeSuccessor = time.Minute
	// afterSuccessor is how long it may be missed after its successor has got a peer: that has yet to start, and a broken
	// connection may be noticed late.
	afterSuccessor = 3 * time.Minute
)

// tookOver tells whether a pod runs in place of one that was lost or moved.
func tookOver(pod *v1.Pod) bool {
	_, resumes := pod.Annotations[podoptions.ResumesAnnotation]
	return resumes && pod.Status.Phase == v1.PodRunning && pod.Status.StartTime != nil
}

// missedAt tells whether the pod has taken over from one that may have been missed at that time.
func missedAt(pod *v1.Pod, at time.Time) bool {
	return tookOver(pod) &&
		at.After(pod.CreationTimestamp.Add(-beforeSuccessor)) && at.Before(pod.Status.StartTime.Add(afterSuccessor))
}

// tellNeighbours has the pods of a namespace look again when one has taken over in it, on any peer.
func (a *Agent) tellNeighbours(pod *v1.Pod) {
	if !tookOver(pod) {
		return
	}
	for w, snap := range a.snapshots() {
		if snap.pod.Namespace == pod.Namespace {
			w.kick()
		}
	}
}

// resumeAfterOutage restarts the containers that failed for good while another pod of their namespace was missing, once that
// pod is back.
func (all memories) resumeAfterOutage(p podContext) {
	for name, m := range all {
		// An end without a container was in the pod that this one replaces.
		if m.Fate != plan.Stays || m.Halted() || !m.Signalled.IsZero() ||
			m.Ended == nil || m.Ended.ExitCode == 0 || m.Ended.ContainerID == "" {
			continue
		}
		neighbours, _ := p.a.api.pods.Pods(p.pod.Namespace).List(labels.Everything()) // a cache does not fail
		for _, other := range neighbours {
			if other.UID != p.pod.UID && missedAt(other, m.Ended.FinishedAt.Time) {
				p.event(v1.EventTypeNormal, "Resumed",
					"Container %s starts again: it failed while pod %s was taking over from another", name, other.Name)
				m.Resume()
				break
			}
		}
	}
}
