package node

import (
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// ClaimUsers calls each for the pods of this peer that have claims and have not ended. running: it has been given
// their files; else it waits for them. known is false while something else may run here. A borrowed claim
// is NAMESPACE/NAME.
func (a *Agent) ClaimUsers(each func(pod *v1.Pod, claims []string, running bool)) (known bool) {
	a.mu.Lock()
	known = (a.list.known || a.list.accounted) && len(a.list.orphans) == 0
	a.mu.Unlock()
	for _, w := range a.allWorkers() {
		w.mu.Lock()
		pod, use := w.pod, w.use()
		w.mu.Unlock()
		if use != unused {
			each(pod, claimref.All(pod, pod.Namespace), use == mounted)
		}
	}
	return known && !a.isClosed()
}

// ShareFaults reports the NFS and SMB shares of this peer's pods that hang or fail. It has to be called regularly.
func (a *Agent) ShareFaults(report func(share, what, do string)) { a.mounts.ShareFaults(report) }

// claimUse is what a pod does with its claims.
type claimUse uint8

const (
	unused claimUse = iota
	awaited
	mounted
)

// use is called with mu.
func (w *worker) use() claimUse {
	switch {
	case w.ending.over || w.parked() || len(claimref.All(w.pod, "")) == 0:
		return unused
	case w.files.ready || !w.view.known || w.view.sandbox != nil && w.view.sandbox.Running:
		return mounted
	}
	return awaited
}

// abandonVolumes ends the wait of a pod that ends: a volume may be on a peer that is away. Called with mu.
func (w *worker) abandonVolumes() {
	if t := w.busy[""]; t != nil && !w.ending.halt.Since.IsZero() && (t.Kind == plan.SetupVolumes || t.Kind == refreshVolumes) {
		t.cancel()
	}
}

// tellUse says if what the pod does with its claims has changed. Called with mu.
func (w *worker) tellUse() {
	if use := w.use(); use != w.reports.use && w.a.cfg.ClaimsChanged != nil {
		w.reports.use = use
		w.a.cfg.ClaimsChanged()
	}
}

// User names a pod of this peer that uses a claim, running or about to; "": there is none.
func (a *Agent) User(namespace, claim string) (pod string) {
	a.eachUser(namespace, claim, func(w *worker) {
		if !w.parked() {
			pod = w.pod.Name
		}
	})
	return pod
}

// VolumeChanged has the pods of this peer that wait for a volume try again at once, with the PersistentVolume as it is now.
func (a *Agent) VolumeChanged(pv *v1.PersistentVolume) {
	ref := pv.Spec.ClaimRef
	if ref == nil {
		return
	}
	a.objects.news(objectKey{volumeKind, "", pv.Name}, pv)
	var waiting []*worker
	a.eachUser(ref.Namespace, ref.Name, func(w *worker) { waiting = append(waiting, w) })
	for _, w := range waiting {
		w.refresh()
	}
}

// Sandboxes are those of the pods of this peer that use a claim. starting: a pod that is about to has none yet.
func (a *Agent) Sandboxes(namespace, claim string) (all []*runtime.Sandbox, starting bool) {
	a.eachUser(namespace, claim, func(w *worker) {
		if w.view.sandbox == nil {
			starting = true
		} else {
			all = append(all, w.view.sandbox)
		}
	})
	return all, starting
}

// eachUser calls do, with mu, for the pods that use a claim.
func (a *Agent) eachUser(namespace, claim string, do func(*worker)) {
	for _, w := range a.allWorkers() {
		w.mu.Lock()
		if !w.ending.over && claimref.Uses(w.pod, namespace, claim) {
			do(w)
		}
		w.mu.Unlock()
	}
}

// VolumesChanged has the pods look again whether their volumes' paths are outdated. It does not block.
func (a *Agent) VolumesChanged() {
	for _, w := range a.allWorkers() {
		if a.mounts.Outdated(w.uid) {
			w.kick()
		}
	}
}

// checkPaths notes whether the pod's containers have a volume by a path that is outdated. Once they have ended, the
// volumes are set up anew. Called with mu.
func (w *worker) checkPaths() {
	t, runs := w.busy[""], w.view.sandbox != nil && w.view.sandbox.Running
	switch w.files.outdated = w.a.mounts.Outdated(w.uid); {
	case !w.files.outdated:
	case !runs && t == nil:
		w.a.mounts.Forget(w.uid)
		w.files.outdated, w.files.ready = false, false
	case runs && t != nil && (t.Kind == plan.SetupVolumes || t.Kind == refreshVolumes):
		t.cancel() // it waits for the end of these containers
	}
}
