package status

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume"
)

// States of an application, as a story words them.
const (
	running  = "running"
	starting = "not ready"
	stranded = "still on a failed machine" // where it may run or not
	fenced   = "paused until the quorum is back, so as not to run twice"
	stopped  = "not running"
)

// application is a workload that is meant to run all the time, and what an incident has done to it.
type application struct {
	owner
	title, state string
	displaced    bool     // it ran on the failed peer, or is there still
	movedTo      []string // peers on which a replacement is ready, sorted
	// copied is when the copies from which its volumes went on were last current; zero: none did. ready is when
	// the last replacement ran. There are never two writers, so all lost writes lie between the two.
	copied, ready time.Time
}

// applications are sorted by their titles, which have the namespace where the name is not unique, and for
// the services of Compose projects, which are called web or db.
func (in incident) applications() (all []application) {
	now, before := podsByOwner(in.now.Pods), podsByOwner(in.before.Pods)
	wanted, named := map[owner]bool{}, map[string]int{}
	for of, pods := range before { // nothing creates a bare pod again
		wanted[of] = of.kind == "pod" && pods[0].Spec.NodeName == in.peer.Name
	}
	for of := range now {
		wanted[of] = of.kind != "Job"
	}
	for _, w := range (comparison{Objects: in.now}).replicated() {
		wanted[w.owner()] = w.Wanted > 0
	}
	for of, is := range wanted {
		if is && !slices.ContainsFunc(now[of], podoptions.Done) {
			all = append(all, in.application(of, before[of], now[of]))
			named[of.name]++
		}
	}
	for i, a := range all {
		inProject := func(pod *corev1.Pod) bool { return pod.Labels[compose.ProjectLabel] != "" && a.name != a.namespace }
		if named[a.name] > 1 || slices.ContainsFunc(slices.Concat(before[a.owner], now[a.owner]), inProject) {
			all[i].title = a.namespace + "/" + a.name
		}
	}
	slices.SortFunc(all, func(a, b application) int { return cmp.Compare(a.title, b.title) })
	return all
}

func (in incident) application(of owner, before, now []*corev1.Pod) application {
	a := application{owner: of, title: of.name, state: stopped}
	there := func(pod *corev1.Pod) bool { return pod.Spec.NodeName == in.peer.Name && of.kind != "DaemonSet" }
	was := slices.ContainsFunc(before, there)
	a.displaced = slices.ContainsFunc(before, func(pod *corev1.Pod) bool { return there(pod) && podutil.IsPodReady(pod) }) ||
		slices.ContainsFunc(now, there)
	order := []string{stopped, fenced, stranded, starting, running}
	for _, pod := range now {
		state := in.stateOf(pod)
		if slices.Index(order, state) > slices.Index(order, a.state) {
			a.state = state
		}
		if was && state == running && !slices.ContainsFunc(before, func(old *corev1.Pod) bool { return old.UID == pod.UID }) {
			a.movedTo = append(a.movedTo, pod.Spec.NodeName)
			in.noteCopies(&a, pod)
		}
	}
	a.movedTo = slices.Compact(slices.Sorted(slices.Values(a.movedTo)))
	return a
}

func (in incident) stateOf(pod *corev1.Pod) string {
	failed := func(peer adminapi.PeerInfo) bool {
		id, _ := openingOf(peer)
		return peer.Name == pod.Spec.NodeName && id != ""
	}
	switch {
	case pod.Spec.NodeName == "":
		return stopped
	case slices.ContainsFunc(in.peers, failed):
		return stranded
	case in.fenced != nil && in.fenced(pod):
		return fenced
	case podutil.IsPodReady(pod) && restarting(pod, in.now.Now) == "":
		return running
	}
	return starting
}

// noteCopies looks at the volumes of a ready pod that have left the failed peer, unless that has handed them over
// or they were synchronous.
func (in incident) noteCopies(a *application, pod *corev1.Pod) {
	for _, old := range in.before.Volumes {
		claim := old.Spec.ClaimRef
		if volume.Home(old) != in.peer.Name || claim == nil || !claimref.Uses(pod, claim.Namespace, claim.Name) {
			continue
		}
		pv := find(in.now.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == old.Name })
		if pv == nil {
			continue
		}
		r := volume.RecordOf(pv, nil)
		next := len(r.History) // the epoch after the peer's last one
		for next > 0 && r.History[next-1].Primary != in.peer.Name {
			next--
		}
		if next == 0 || next == len(r.History) || slices.Contains(r.Stopped, in.peer.Name) ||
			r.History[next].Lossless || r.History[next].HandedOver {
			continue
		}
		if from, err := volume.ParseSnapshot(r.History[next].From.Snapshot); err == nil { // else nothing is claimed
			current := in.before.Copies[r.Name][r.History[next].Primary]
			if from.Taken.After(current) {
				current = from.Taken
			}
			if a.copied.IsZero() || current.Before(a.copied) {
				a.copied = current
			}
			if ready := runningSince(pod); ready.After(a.ready) {
				a.ready = ready
			}
		}
	}
}

// runningSince is the earliest time at which a ready pod is known to have run. Its readiness begins anew with each failed probe.
func runningSince(pod *corev1.Pod) time.Time {
	since := podutil.GetPodReadyCondition(pod.Status).LastTransitionTime.Time
	for _, c := range pod.Status.ContainerStatuses {
		if r := c.State.Running; r != nil && !r.StartedAt.IsZero() && r.StartedAt.Time.Before(since) {
			since = r.StartedAt.Time
		}
	}
	return since
}
