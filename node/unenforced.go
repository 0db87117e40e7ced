package node

import (
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/spec"
)

// tellUnenforced says on the pod which of its limits this machine does not enforce; also of one that a resize has
// added. Called with mu.
func (w *worker) tellUnenforced() {
	if !w.ending.halt.Since.IsZero() {
		return
	}
	for _, name := range spec.UnenforcedLimits(w.pod, w.a.cfg.Host.Unenforced) {
		w.tellOnce("unenforced "+string(name), v1.EventTypeWarning, "LimitNotEnforced",
			"The %s limit is not enforced: the kernel of %s runs without that cgroup controller. "+
				"`rookery check` there shows how to turn it on",
			name, w.a.cfg.Name)
	}
}
