package node

import (
	"fmt"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// takeExclusive gives a pod all its ReadWriteOncePod claims until it has ended, or none and says who has one. The
// scheduler sees to that too, but not for a pod that names its peer. A pod that has begun has its claims, so a new
// daemon needs no record of them.
func (w *worker) takeExclusive(pod *v1.Pod, src spec.Sources) error {
	holds := func(w *worker) bool { return w.files.taken || w.begun() }
	w.mu.Lock()
	has := holds(w)
	w.mu.Unlock()
	if has {
		return nil
	}
	volumes, err := w.a.mounts.Exclusive(pod, src)
	if err != nil {
		return err
	}
	w.a.taking.Lock()
	defer w.a.taking.Unlock()
	for _, v := range volumes {
		namespace, claim := claimref.Of(pod, v)
		w.a.eachUser(namespace, claim, func(other *worker) {
			if other != w && holds(other) {
				err = fmt.Errorf("volume %q: volume uses the ReadWriteOncePod access mode and is already in use by "+
					"another pod: %s has to end first", v.Name, claimref.Relative(other.pod, pod.Namespace))
			}
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files.taken = err == nil
	return err
}

// offerClaims has the pods that may wait for the claims of one that has ended try again at once.
func (a *Agent) offerClaims(ended *v1.Pod) {
	var waiting []*worker
	for _, claim := range claimref.All(ended, ended.Namespace) {
		a.eachUser(ended.Namespace, claim, func(w *worker) {
			if !w.files.taken && !w.begun() {
				waiting = append(waiting, w)
			}
		})
	}
	for _, w := range waiting {
		w.refresh()
	}
}
