package liveness

import (
	"cmp"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
)

// restartLook is how often a peer is judged anew while its daemon restarts.
const restartLook = 250 * time.Millisecond

// Restarts says which peers that gossip misses still run their pods.
type Restarts struct {
	// Planned tells whether a peer has announced a restart of its daemon, and its machine answers. It must not block.
	Planned func(peer string) bool
	// Time is how long a restart may take.
	Time time.Duration
	// Failed is told that one is no longer waited for.
	Failed func()
}

// SetRestarts is called before Run. Without it, no peer is restarting.
func (l *Tracker) SetRestarts(r Restarts) { l.restarts = r }

// Restarting tells whether a peer is missed by gossip only because its daemon restarts. It does not block.
func (l *Tracker) Restarting(m cluster.Member) bool {
	if l.restarts.Planned == nil || m.State.Up() || m.State == cluster.StateLeft || (*l.lost.Load())[m.Name] {
		return false
	}
	return time.Since(cmp.Or(m.Since, l.started)) < l.restarts.Time && l.restarts.Planned(m.Name)
}

// OfPods is a tracker for traffic to pods, which needs no daemon.
type OfPods struct{ *Tracker }

// Pods returns the tracker for traffic to pods.
func (l *Tracker) Pods() OfPods { return OfPods{l} }

// Alive is also true of a peer that is restarting.
func (p OfPods) Alive(name string) bool { return !(*p.lost.Load())[name] }
