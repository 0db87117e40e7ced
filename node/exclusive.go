package node

import (
	"fmt"
	"sync"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// exclusiveClaims gives each ReadWriteOncePod claim to one pod at a time. The scheduler does that too, but not for a pod that
// names its peer. A pod that has begun holds its claims, so a new daemon needs no record of them.
type exclusiveClaims struct {
	mu    sync.Mutex
	taken map[types.UID]bool
}

// holds reports whether a pod has been given its claims.
func (e *exclusiveClaims) holds(snap *snapshot) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return snap.begun || e.taken[snap.pod.UID]
}

// take gives a pod all of its ReadWriteOncePod claims until it has ended, or returns which other pod holds one.
func (e *exclusiveClaims) take(snap *snapshot, src spec.Sources) error {
	if e.holds(snap) {
		return nil
	}
	pod := snap.pod
	volumes, err := snap.a.mounts.Exclusive(pod, src)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, v := range volumes {
		for w, other := range snap.a.users(claimref.Of(pod, v)) {
			if w.uid != pod.UID && (other.begun || e.taken[w.uid]) {
				return fmt.Errorf("volume %q: volume uses the ReadWriteOncePod access mode and is already in use by "+
					"another pod: %s has to end first", v.Name, claimref.Relative(other.pod, pod.Namespace))
			}
		}
	}
	if e.taken == nil {
		e.taken = map[types.UID]bool{}
	}
	e.taken[pod.UID] = true
	return nil
}

func (e *exclusiveClaims) forget(uid types.UID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.taken, uid)
}

// offerClaims has the pods that may wait for the claims of a pod that has ended try again at once.
func (a *Agent) offerClaims(ended *v1.Pod) {
	for _, claim := range claimref.All(ended, ended.Namespace) {
		for w, snap := range a.users(ended.Namespace, claim) {
			if !a.exclusive.holds(snap) {
				w.send((*podState).refresh)
			}
		}
	}
}
