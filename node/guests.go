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

// orphanedKey has the result of [worker.noteOrphaned] among the obstacles. No container has that name.
const orphanedKey = "/orphaned"

var errOrphaned = errors.New("the container whose network it joins has ended")

// offer is the network of a pod that runs a container, for its guests: see [podoptions.Sandbox.NetworkOf].
type offer struct {
	pod     *v1.Pod
	sandbox *runtime.Sandbox
	ips     []string
	// starting: a health check of the pod has no verdict yet, so a VPN may not have raised its firewall.
	starting bool
}

// sharing is where the workers of guests and of owners meet. Its lock is taken with a worker's, and takes none.
type sharing struct {
	mu     sync.Mutex
	offers map[types.UID]offer
	guests map[*worker]string // the ID of the sandbox that each has joined, if any
}

// share tells the other workers how the pod's network is. It returns those to which that is news. Called with mu.
func (w *worker) share() (concerned []*worker) {
	s, all, starting := w.view.sandbox, &w.a.sharing, w.checkPending()
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.offers == nil {
		all.offers, all.guests = map[types.UID]offer{}, map[*worker]string{}
	}
	if podoptions.IsGuest(w.pod) {
		before := all.guests[w]
		if all.guests[w] = joinedBy(s); before == joinedBy(s) || s == nil {
			return nil
		}
		return w.a.allWorkers() // its owner may have ended while no daemon ran
	}
	before, offered := all.offers[w.uid]
	offers := s != nil && s.Running && w.setup.attached && !w.setup.unplugged && w.ending.halt.Since.IsZero() && plan.Runs(w.pod, s)
	if delete(all.offers, w.uid); offers {
		all.offers[w.uid] = offer{w.pod, s, w.setup.podIPs, starting}
	}
	if offers == offered && (!offers || starting == before.starting) {
		return nil
	}
	return slices.Collect(maps.Keys(all.guests))
}

// checkPending tells whether a running container's health check has no verdict yet. Called with mu.
func (w *worker) checkPending() bool {
	return slices.ContainsFunc(w.pod.Spec.Containers, func(c v1.Container) bool {
		actual := plan.Newest(w.view.sandbox, c.Name)
		return actual != nil && actual.State != runtime.Exited && w.healthOf(c.Name, actual).State == podoptions.Starting
	})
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

// sharingNow is [plan.Input.Sharing]. Called with mu.
func (w *worker) sharingNow() plan.Sharing {
	s := w.view.sandbox
	if !podoptions.IsGuest(w.pod) {
		return plan.Sharing{Exposed: s != nil && !w.setup.unplugged && w.a.cfg.Unplug != nil && w.a.sharing.hasGuests(s.ID)}
	}
	o := w.a.sharing.offerFor(w.pod, joinedBy(s))
	stale := o != nil && s != nil && o.sandbox.ID != joinedBy(s)
	if stale && o.starting && plan.Runs(w.pod, s) { // it stays cut off: in the new network it could bypass the VPN
		return plan.Sharing{Orphaned: true}
	}
	return plan.Sharing{Orphaned: o == nil, Stale: stale}
}

// dropAddresses has a guest forget the addresses that no owner has any more, for another pod may get them. It returns
// when to look again; zero: never. Called with mu.
func (w *worker) dropAddresses(in plan.Input) (again time.Time) {
	if !in.Orphaned && !in.Stale && in.Sandbox != nil && w.ending.torn == 0 || len(w.setup.podIPs) == 0 || !podoptions.IsGuest(w.pod) {
		return time.Time{}
	}
	holds := func(owner *v1.Pod) bool {
		return owner.Status.PodIP == w.setup.podIPs[0] && !podutil.IsPodTerminal(owner)
	}
	if w.ending.torn == 0 && slices.ContainsFunc(w.owners(), holds) {
		return in.Now.Add(arrivalTime)
	}
	w.setup.podIPs, w.setup.attached = nil, false
	return time.Time{}
}

// owners are the pods of this peer whose network a guest may join. Called with mu.
func (w *worker) owners() []*v1.Pod {
	pods, _ := w.a.api.pods.Pods(w.pod.Namespace).List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(pods, func(pod *v1.Pod) bool { return !podoptions.Joins(w.pod, pod) })
}

// noteOrphaned keeps the obstacle of a guest that has no network to join. It blocks once all owners have stayed ended for
// a while: a verb may order the guest first. It returns when to look again; zero: never. Called with mu.
func (w *worker) noteOrphaned(in plan.Input) (again time.Time) {
	if !in.Orphaned || plan.Runs(w.pod, in.Sandbox) || plan.Parked(w.pod, w.memory) {
		delete(w.obstacles, orphanedKey)
		return time.Time{}
	}
	owners := w.owners()
	mayRun := func(pod *v1.Pod) bool {
		return slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return !podoptions.StateOf(pod, c.Name).Final })
	}
	ended := fmt.Sprintf("%s, whose network it joins, is not running: start that first",
		strings.Join(slices.Sorted(maps.Values(podoptions.NetworkOf(w.pod.Annotations))), " "))
	switch {
	case slices.ContainsFunc(owners, mayRun):
		w.obstacles[orphanedKey] = podoptions.Obstacle{Message: plan.WaitsForNetwork, Since: w.pod.CreationTimestamp.Time}
	case len(owners) > 0:
		w.obstacles.fail(orphanedKey, podoptions.FailedNetwork, ended, in.Now, arrivalTime)
	default: // it may be between two pods
		w.obstacles.fail(orphanedKey, podoptions.FailedNetwork, ended, in.Now, retryTime)
	}
	return in.Now.Add(arrivalTime)
}

// unplug takes the interface from the pod's sandbox.
func (w *worker) unplug(context.Context) error {
	if err := w.a.cfg.Unplug(string(w.uid)); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setup.unplugged = true
	return nil
}

// replug undoes unplug, for a container that is about to start.
func (w *worker) replug(ctx context.Context) error {
	w.mu.Lock()
	unplugged := w.setup.unplugged
	w.mu.Unlock()
	if !unplugged {
		return nil
	}
	return w.attach(ctx)
}

// attachGuest gives a guest the addresses and the /etc of the pod whose network it has joined.
func (w *worker) attachGuest(pod *v1.Pod, sandbox *runtime.Sandbox) error {
	o := w.a.sharing.offerFor(pod, joinedBy(sandbox))
	if o == nil || o.sandbox.ID != joinedBy(sandbox) {
		return nil // the next step waits, or makes another sandbox
	}
	if err := w.a.mounts.ShareEtc(pod.UID, o.pod.UID); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setup.podIPs, w.setup.attached = o.ips, true
	return nil
}

// makeGuest has a new sandbox join the network that is offered to its pod.
func (w *worker) makeGuest(s *runtime.SandboxSpec, pod *v1.Pod) (err error) {
	o := w.a.sharing.offerFor(pod, "")
	if o == nil {
		return errOrphaned
	}
	s.NetworkOf, s.Labels[labelJoined] = o.sandbox, o.sandbox.ID
	if !s.HostUTS {
		s.Hostname, err = spec.Nodename(o.pod, w.a.cfg.ClusterDomain)
	}
	return err
}
