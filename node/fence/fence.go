// Package fence keeps pods that must not run twice from doing so when their peer is cut off:
// those of StatefulSets, and those that write to a volume which can be on one machine only.
//
// A peer runs such pods while it holds a [Lease]. The leader renews it every few seconds, after a
// majority has confirmed that it leads. Without that for [Time], a process beside the daemon pauses
// the pods ([Guard]), whatever became of the daemon and of Podman. The leader remembers when it
// last renewed which lease ([Grants]), and replaces the pods only when that is so long ago that
// they have stopped. With its next lease the peer resumes those that are still its own, and kills the others.
// docs/design/fencing.md has the argument.
package fence

import "time"

// Annotation is on the Nodes of peers that hold leases. Earlier versions do not stop their pods.
const Annotation = "rookery.io/fenced"

const (
	// Time is how long pods run after the start of the last renewal, by their machine's clock.
	Time = 10 * time.Second
	// Wait is how long after a renewal the leader takes for granted that they have stopped: Time by a clock
	// that is 10 % slow, and what the guard takes to stop them.
	Wait = Time + Time/10 + 2*time.Second
	// RestartTime and RestartWait are Time and Wait during a planned restart of the daemon. A slow board needs a minute.
	RestartTime, RestartWait = 9 * Time, 9 * Wait
	// every is the pause between two renewals; renewal bounds one.
	every, renewal = 2 * time.Second, 3 * time.Second
)
