// Package status says what is wrong and what to do about it: facts go in, problems in the user's words come out.
// [Facts] are about peers; [Objects] compare what is declared in the API with what is. It asks nobody, waits for nothing
// and remembers nothing: package peer collects the facts, and package monitor follows the problems over time.
package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// Facts are what a peer knows when somebody asks how it is.
type Facts struct {
	Status  adminapi.Status // without Problems
	Now     time.Time       // by this peer's clock; zero: clocks are not judged
	State   error           // why the cluster's state cannot be read here; nil: it can
	Engine  Engine
	Found   []adminwire.Problem // by others, who know the cure themselves: the disk, firewalls, …
	Address Address
	Ports   Ports
	Strain  Strain
	Nodes   []*corev1.Node
	// Superseded: the cluster was recovered without this peer, which does not have the state from there yet.
	Superseded bool
	// Fenced: pods of this peer are stopped because they might run elsewhere.
	Fenced bool
	// Unrouted is why packets to other peers' pods do not go as wanted; empty: they do.
	Unrouted string
	// Others are the peers that live, by name, without this one.
	Others map[string]Other
	// Announced are the peers that said that they stop, and have not come back.
	Announced map[string]bool
}

// Engine is what Podman is like.
type Engine struct {
	Ping    error // nil: it answers
	Failed  bool  // its last work for pods failed, too
	Hanging []string
}

// Address is where the others look for this peer.
type Address struct {
	Given   netip.Addr   // by the user; zero: it is the machine's
	Have    []netip.Addr // this machine's
	Unread  error        // why those are not known
	Dialled bool         // the others reach this peer, wherever they look
}

// Ports are those that peers reach each other at.
type Ports struct{ API, Gossip, WireGuard uint16 }

// Other is another peer that lives.
type Other struct {
	Unmet     error  // why neither can dial the other; nil: one can
	Silent    bool   // the probes of the pod network do not reach it
	Undialled string // why it cannot dial this peer; empty: it can
	Relay     string // the peer through which it is dialled, since the link to it is broken
	// Ahead is how far its clock is before this peer's, if Timed.
	Ahead  time.Duration
	Timed  bool
	Behind uint64 // log entries
}

// Problems are what a human should act on, what concerns the whole cluster first.
func (f Facts) Problems() []adminwire.Problem {
	return slices.Concat(f.Shared(), f.Own(), f.pods())
}

// Shared are the problems of peers that any peer can see. They need Status, Now, Nodes, Others and Announced.
func (f Facts) Shared() []adminwire.Problem {
	return slices.Concat(f.quorum(), f.peers(), f.nodes(), f.clocks(), f.pressure(), f.lagging(), f.voters())
}

// Own are the problems that only this peer can see. They name it, since other peers show them.
func (f Facts) Own() []adminwire.Problem {
	return slices.Concat(f.apart(), f.machine(), f.damage(), f.load(), f.Found, f.address(), f.network())
}

// own is a problem of this peer.
func (f Facts) own(part, severity, what, do string) adminwire.Problem {
	return adminwire.Problem{ID: adminwire.PeerID(f.Status.Peer, part), Severity: severity, What: what, Do: do}
}

// apart is what a peer suffers that is not with the majority.
func (f Facts) apart() (all []adminwire.Problem) {
	self := f.Status.Peer
	if f.Superseded {
		all = append(all, f.own("superseded", adminwire.Critical,
			fmt.Sprintf("`rookery recover` was run on another peer, and %s still has the state from before: it does not vote", self),
			fmt.Sprintf("start or reconnect that peer; if it is lost too, stop rookery on %s and run `rookery recover`", self)))
	}
	if f.Fenced {
		all = append(all, f.own("fenced", adminwire.Critical,
			fmt.Sprintf("pods that must not run twice are paused or stopped on %s, because it is cut off from the majority or unfit", self),
			"start or reconnect the missing peers, or repair this one; then they go on there, or run elsewhere"))
	}
	return all
}

func (f Facts) machine() (all []adminwire.Problem) {
	self := f.Status.Peer
	if f.State != nil {
		all = append(all, f.own("state", adminwire.Critical, fmt.Sprintf("the state cannot be read on %s: %v", self, f.State),
			"run `systemctl restart rookery` there; if that does not help, "+adminwire.ReadLog(self)))
	}
	switch e := f.Engine; {
	case e.Down():
		all = append(all, f.own("podman", adminwire.Critical, fmt.Sprintf("Podman on %s does not answer: %v", self, e.Ping),
			"on "+self+", run `systemctl restart podman.socket podman.service`"))
	case len(e.Hanging) > 0:
		all = append(all, f.own("podman", adminwire.Warning,
			fmt.Sprintf("Podman times out for %s on %s", strings.Join(e.Hanging, ", "), self), check.Hangs))
	case e.Ping != nil:
		busy := f.own("podman", adminwire.Warning, fmt.Sprintf("Podman on %s has not answered within 3 s: it is busy, or a container hangs", self), check.Hangs)
		busy.Patience = busyTime
		all = append(all, busy)
	}
	return all
}

// Down says that Podman is not only slow.
func (e Engine) Down() bool {
	return e.Ping != nil && (e.Failed || !errors.Is(e.Ping, context.DeadlineExceeded))
}

// pods have general advice, since a status has no reasons. [Objects] know better.
func (f Facts) pods() (all []adminwire.Problem) {
	for _, w := range f.Status.Pods.Waiting {
		pod, _, _ := strings.Cut(w, ":")
		namespace, name, _ := strings.Cut(pod, "/")
		p := obstacle{why: w}.problem("pod ", &metav1.ObjectMeta{Namespace: cmp.Or(namespace, "default"), Name: name})
		p.ID = "pod/" + pod
		all = append(all, p)
	}
	return all
}
