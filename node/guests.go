package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// labelJoined of a guest's sandbox has the ID of the one whose network it joins.
const labelJoined = "io.rookery.joined"

// orphanedKey has the result of [podState.noteOrphaned] among the obstacles. No container has that name.
const orphanedKey = "/orphaned"

var errOrphaned = errors.New("the container whose network it joins has ended")

// offer is the network of a pod that runs a container, for its guests: see [podoptions.Sandbox.NetworkOf].
type offer struct {
	podContext
	sandbox *runtime.Sandbox
	ips     []string
	// starting: a health check of the pod has no verdict yet, so a VPN may not have raised its firewall.
	starting bool
}

// sharing is where the workers of guests and of the pods that they join meet.
type sharing struct {
	mu     sync.Mutex
	offers map[types.UID]offer
	guests map[*worker]string // the ID of the sandbox that each has joined, if any
}

// share records the state of the pod's network, and has the pods that depend on it take a step.
func (s *podState) share() {
	sandbox := s.view.sandbox
	var concerned []*worker
	switch {
	case s.isGuest():
		if s.a.sharing.noteGuest(s.w, joinedBy(sandbox)) && sandbox != nil {
			concerned = s.a.allWorkers() // the pod that it has joined may have ended while no daemon ran
		}
	case s.view.running() && s.setup.attached && !s.setup.unplugged && !s.ending.begun() && plan.Runs(s.pod, sandbox):
		concerned = s.a.sharing.noteOffer(s.pod.UID, &offer{s.podContext, sandbox, s.setup.podIPs, s.checkPending()})
	default:
		concerned = s.a.sharing.noteOffer(s.pod.UID, nil)
	}
	for _, other := range concerned {
		other.kick()
	}
}

// checkPending reports whether a running container's health check has no verdict yet.
func (s *podState) checkPending() bool {
	return slices.ContainsFunc(s.pod.Spec.Containers, func(c v1.Container) bool {
		actual := plan.Newest(s.view.sandbox, c.Name)
		return actual != nil && actual.State != runtime.Exited && s.healthOf(c.Name, actual).State == podoptions.Starting
	})
}

// noteGuest records which sandbox a guest has joined, and reports whether that has changed.
func (s *sharing) noteGuest(w *worker, joined string) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.guests[w] = s.guests[w] != joined, joined
	return changed
}

// noteOffer records a pod's offer, which may be nil. If that changes anything for guests, it returns them.
func (s *sharing) noteOffer(uid types.UID, o *offer) []*worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, offered := s.offers[uid]
	if delete(s.offers, uid); o != nil {
		s.offers[uid] = *o
	}
	if o == nil && !offered || o != nil && offered && o.starting == before.starting {
		return nil
	}
	return slices.Collect(maps.Keys(s.guests))
}

func joinedBy(s *runtime.Sandbox) string {
	if s == nil {
		return ""
	}
	return s.Labels[labelJoined]
}

func (s *sharing) forget(w *worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.offers, w.uid)
	delete(s.guests, w)
}

// offerFor returns the network that a guest has joined if that is still offered, else that of the oldest pod; or nil.
func (s *sharing) offerFor(guest *v1.Pod, joined string) (best *offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.offers {
		switch {
		case !podoptions.Joins(guest, o.pod):
		case o.sandbox.ID == joined:
			return &o
		case best == nil || cmp.Or(o.pod.CreationTimestamp.Compare(best.pod.CreationTimestamp.Time), cmp.Compare(o.pod.Name, best.pod.Name)) < 0:
			best = &o
		}
	}
	return best
}

func (s *sharing) hasGuests(sandbox string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(s.guests)), sandbox)
}

// sharingNow returns [plan.Input.Sharing].
func (s *podState) sharingNow() plan.Sharing {
	sandbox := s.view.sandbox
	if !s.isGuest() {
		return plan.Sharing{Exposed: sandbox != nil && !s.setup.unplugged && s.a.cfg.Unplug != nil &&
			s.a.sharing.hasGuests(sandbox.ID)}
	}
	o := s.a.sharing.offerFor(s.pod, joinedBy(sandbox))
	stale := o != nil && sandbox != nil && o.sandbox.ID != joinedBy(sandbox)
	if stale && o.starting && plan.Runs(s.pod, sandbox) { // it stays cut off: in the new network it could bypass the VPN
		return plan.Sharing{Orphaned: true}
	}
	return plan.Sharing{Orphaned: o == nil, Stale: stale}
}

// dropAddresses has a guest forget the addresses that no owner has any more, for another pod may get them. It returns
// when to look again; zero: never.
func (s *podState) dropAddresses(in plan.Input) (again time.Time) {
	if !in.Orphaned && !in.Stale && in.Sandbox != nil && s.ending.torn == notTorn || len(s.setup.podIPs) == 0 || !s.isGuest() {
		return time.Time{}
	}
	holds := func(owner *v1.Pod) bool {
		return owner.Status.PodIP == s.setup.podIPs[0] && !podutil.IsPodTerminal(owner)
	}
	if s.ending.torn == notTorn && slices.ContainsFunc(s.owners(), holds) {
		return in.Now.Add(arrivalTime)
	}
	s.setup.podIPs, s.setup.attached = nil, false
	return time.Time{}
}

// owners are the pods of this peer whose network a guest may join.
func (p podContext) owners() []*v1.Pod {
	pods, _ := p.a.api.pods.Pods(p.pod.Namespace).List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(pods, func(pod *v1.Pod) bool { return !podoptions.Joins(p.pod, pod) })
}

// noteOrphaned keeps the obstacle of a guest that has no network to join. It blocks once all owners have stayed ended for
// a while: a verb may order the guest first. It returns when to look again; zero: never.
func (s *podState) noteOrphaned(in plan.Input) (again time.Time) {
	if !in.Orphaned || plan.Runs(s.pod, in.Sandbox) || plan.Parked(s.pod, s.memory) {
		delete(s.obstacles, orphanedKey)
		return time.Time{}
	}
	owners := s.owners()
	mayRun := func(pod *v1.Pod) bool {
		return slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return !podoptions.StateOf(pod, c.Name).Final })
	}
	ended := fmt.Sprintf("%s, whose network it joins, is not running: start that first",
		strings.Join(slices.Sorted(maps.Values(s.options.NetworkOf)), " "))
	switch {
	case slices.ContainsFunc(owners, mayRun):
		s.obstacles[orphanedKey] = podoptions.Obstacle{Message: plan.WaitsForNetwork, Since: s.pod.CreationTimestamp.Time}
	case len(owners) > 0:
		s.obstacles.fail(orphanedKey, podoptions.FailedNetwork, ended, in.Now, arrivalTime)
	default: // it may be between two pods
		s.obstacles.fail(orphanedKey, podoptions.FailedNetwork, ended, in.Now, retryTime)
	}
	return in.Now.Add(arrivalTime)
}

// attachGuest gives a guest the addresses and the /etc of the pod whose network it has joined.
func (t sandboxTask) attachGuest() {
	s, joined := t.state, joinedBy(t.state.view.sandbox)
	o := s.a.sharing.offerFor(s.pod, joined)
	if o == nil || o.sandbox.ID != joined {
		t.done(nil) // the next step waits, or makes another sandbox
		return
	}
	files, uid := s.a.mounts, s.pod.UID
	t.try(func(context.Context) error { return files.ShareEtc(uid, o.pod.UID) },
		t.then(func() { s.setup.podIPs, s.setup.attached = o.ips, true }))
}

// join has a guest's new sandbox join the network that is offered to the guest.
func (s *sharing) join(sandbox *runtime.SandboxSpec, guest podContext) (err error) {
	o := s.offerFor(guest.pod, "")
	if o == nil {
		return errOrphaned
	}
	sandbox.NetworkOf, sandbox.Labels[labelJoined] = o.sandbox, o.sandbox.ID
	if !sandbox.HostUTS {
		sandbox.Hostname, err = spec.Nodename(o.pod, o.options, guest.a.cfg.ClusterDomain)
	}
	return err
}
