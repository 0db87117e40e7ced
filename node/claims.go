package node

import (
	"iter"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/runtime"
)

// ClaimUsers calls each for the pods of this peer that have claims and have not ended. running: it has been given
// their files; else it waits for them. known is false while something else may run here. A borrowed claim
// is NAMESPACE/NAME.
func (a *Agent) ClaimUsers(each func(pod *v1.Pod, claims []string, running bool)) (known bool) {
	a.mu.Lock()
	known = (a.list.known || a.list.accounted) && len(a.list.orphans) == 0
	a.mu.Unlock()
	for _, snap := range a.snapshots() {
		if snap.claims != unused {
			each(snap.pod, claimref.All(snap.pod, snap.pod.Namespace), snap.claims == mounted)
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

func (s *podState) claimUse() claimUse {
	switch {
	case s.ending.over || s.parked() || len(claimref.All(s.pod, "")) == 0:
		return unused
	case s.files.ready || !s.view.known || s.view.running():
		return mounted
	}
	return awaited
}

// noteClaimUse calls [Config.ClaimsChanged] if the pod's use of its claims has changed.
func (s *podState) noteClaimUse() {
	if use := s.claimUse(); use != s.reports.use && s.a.cfg.ClaimsChanged != nil {
		s.reports.use = use
		s.afterPublish(s.a.cfg.ClaimsChanged)
	}
}

// User names a pod of this peer that uses a claim, running or about to; "": there is none.
func (a *Agent) User(namespace, claim string) (pod string) {
	for _, snap := range a.users(namespace, claim) {
		if !snap.parked {
			return snap.pod.Name
		}
	}
	return ""
}

// VolumeChanged has the pods of this peer that wait for a volume try again at once, with the PersistentVolume as it is now.
func (a *Agent) VolumeChanged(pv *v1.PersistentVolume) {
	ref := pv.Spec.ClaimRef
	if ref == nil {
		return
	}
	a.objects.news(objectKey{volumeKind, "", pv.Name}, pv)
	for w := range a.users(ref.Namespace, ref.Name) {
		w.send((*podState).refresh)
	}
}

// Sandboxes are those of the pods of this peer that use a claim. starting: a pod that is about to has none yet.
func (a *Agent) Sandboxes(namespace, claim string) (all []*runtime.Sandbox, starting bool) {
	for _, snap := range a.users(namespace, claim) {
		if snap.sandbox == nil {
			starting = true
		} else {
			all = append(all, snap.sandbox)
		}
	}
	return all, starting
}

// users yields the pods that use a claim and have not ended.
func (a *Agent) users(namespace, claim string) iter.Seq2[*worker, *snapshot] {
	return func(yield func(*worker, *snapshot) bool) {
		for w, snap := range a.snapshots() {
			if !snap.ending.over && claimref.Uses(snap.pod, namespace, claim) && !yield(w, snap) {
				return
			}
		}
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
