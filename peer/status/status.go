// Package status says what is wrong, as one peer sees it, and what to do about it: facts go
// in, problems in the user's words come out. It asks nobody and waits for nothing; package
// peer collects the facts.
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

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/check"
)

// Facts are what a peer knows when somebody asks how it is.
type Facts struct {
	Status  admin.Status // without Problems
	Now     time.Time    // by this peer's clock; zero: clocks are not judged
	State   error        // why the cluster's state cannot be read here; nil: it can
	Engine  Engine
	Found   []admin.Problem // by others, who know the cure themselves: the disk, firewalls, …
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
	// Silence is why it is not known which of them are silent; nil: it is.
	Silence error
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
	Silent    bool   // it has answered none of WireGuard's handshakes when there was last something to send
	Undialled string // why it cannot dial this peer; empty: it can
	// Ahead is how far its clock is before this peer's, if Timed.
	Ahead  time.Duration
	Timed  bool
	Behind uint64 // log entries
}

// Problems are what a human should act on, what concerns the whole cluster first.
func (f Facts) Problems() []admin.Problem {
	return slices.Concat(f.cluster(), f.clocks(), f.machine(), f.pressure(), f.damage(), f.load(), f.Found, f.address(), f.network(), f.pods())
}

func (f Facts) cluster() (all []admin.Problem) {
	if f.Superseded {
		all = append(all, admin.Problem{
			What: "`rookery recover` was run on another peer, and this one still has the state from before: it does not vote",
			Do:   "start or reconnect that peer; if it is lost too, stop rookery here and run `rookery recover`",
		})
	}
	if !f.Status.Quorum {
		all = append(all, admin.Problem{
			What: "there is no quorum: this peer runs what it last knew, and nothing can be changed",
			Do: "start or reconnect the missing peers; as soon as a majority of the voters is back, all heals by itself. If they are lost for good: `rookery recover`. " +
				"Where machines have got other addresses and are not on one LAN: set `join: HOST`, one of them, in the configuration of the others, and restart those",
		})
	}
	for _, peer := range f.Status.Peers {
		switch peer.State {
		case admin.Dead:
			all = append(all, admin.Problem{
				What: fmt.Sprintf("peer %s (%s) does not answer", peer.Name, peer.Address),
				Do:   fmt.Sprintf("look at its power, cable and `systemctl status rookery`; if it is gone for good: rookery peers remove %s", peer.Name),
			})
		case admin.Suspect:
			all = append(all, admin.Problem{What: fmt.Sprintf("peer %s answers badly", peer.Name), Do: "look at its network if that stays so"})
		}
		if peer.DiskFull {
			all = append(all, fullDisk(peer))
		}
		if peer.Outdated {
			all = append(all, admin.Problem{
				What: fmt.Sprintf("peer %s has gone back to a rookery (%s) that does not know all that the cluster stores: its pods may miss their Secrets, and it may not start again", peer.Name, peer.Version),
				Do:   fmt.Sprintf("install the version of the other peers on %s (`rookery peers` lists them)", peer.Name),
			})
		}
	}
	if f.Fenced {
		all = append(all, admin.Problem{
			What: "pods that must not run twice are stopped here, because this peer is cut off from the majority",
			Do:   "start or reconnect the missing peers; then they run here again, or elsewhere",
		})
	}
	return all
}

// fullDisk says what becomes of a peer whose disk is nearly full.
func fullDisk(peer admin.PeerInfo) admin.Problem {
	means := "others lead in its place, and vote where they can; with no space at all it stops following the cluster after a while"
	if peer.Role == admin.Leader {
		means = "it still leads, because the others cannot without it; when 16 MB are left, nothing can be changed in the cluster"
	}
	return admin.Problem{
		What: fmt.Sprintf("the disk of peer %s, which has its data directory, is nearly full: %s", peer.Name, means),
		Do:   fmt.Sprintf("free some space on %s (`df -h /var/lib/rookery` shows how much there is); when 128 MB have been free for a minute, all is as before", peer.Name),
	}
}

func (f Facts) machine() (all []admin.Problem) {
	if f.State != nil {
		all = append(all, admin.Problem{What: "the state cannot be read: " + f.State.Error(), Do: "restart rookery on this peer; if that does not help, see its log"})
	}
	e := f.Engine
	switch {
	case e.Down():
		all = append(all, admin.Problem{What: "Podman on this peer does not answer: " + e.Ping.Error(), Do: "systemctl restart podman.socket podman.service"})
	case len(e.Hanging) > 0:
		all = append(all, admin.Problem{What: "Podman does not answer in time about " + strings.Join(e.Hanging, ", "), Do: check.Hangs})
	case e.Ping != nil:
		all = append(all, admin.Problem{What: "Podman on this peer has not answered within 3 s: it is busy, or a container hangs", Do: check.Hangs})
	}
	return all
}

// Down says that Podman is not only slow.
func (e Engine) Down() bool {
	return e.Ping != nil && (e.Failed || !errors.Is(e.Ping, context.DeadlineExceeded))
}

// address says that the others look for this peer where it is not: at an address that was given, and
// that this machine does not have. While they find it nevertheless (a router passes that on), nothing
// is wrong; nor while this peer is alone.
func (f Facts) address() []admin.Problem {
	a := f.Address
	if !a.Given.IsValid() || a.Given.IsLoopback() || len(f.Status.Peers) < 2 || a.Dialled {
		return nil
	}
	if a.Unread != nil {
		return []admin.Problem{{What: "this machine's addresses are not known: " + a.Unread.Error(), Do: "see `ip address`"}}
	}
	if slices.Contains(a.Have, a.Given.Unmap()) {
		return nil
	}
	return []admin.Problem{{
		What: fmt.Sprintf("the others look for this peer at %s, its advertise-address, which this machine does not have (it has %v)", a.Given, a.Have),
		Do:   "give this machine that address again; or change advertise-address, or leave it out, in rookery's configuration here, and restart rookery",
	}}
}

func (f Facts) network() (all []admin.Problem) {
	if f.Unrouted != "" {
		all = append(all, admin.Problem{
			What: "pods of this peer may not reach those of others: " + f.Unrouted,
			Do:   "mend that, it is tried again every few seconds; if this machine cannot do it, `rookery net use wireguard` works on every machine",
		})
	}
	if f.Silence != nil {
		all = append(all, admin.Problem{
			What: "which peers answer this one on the pod network is not known: " + f.Silence.Error(),
			Do:   "see the log of rookery on this peer; what has ended is brought up again by itself",
		})
	}
	for _, peer := range f.Status.Peers {
		if other, lives := f.Others[peer.Name]; lives {
			all = append(all, f.between(peer, other)...)
		}
	}
	return all
}

// between is what is wrong between this peer and one that lives.
func (f Facts) between(peer admin.PeerInfo, other Other) []admin.Problem {
	switch {
	case other.Unmet != nil:
		return []admin.Problem{{
			What: fmt.Sprintf("peer %s and this one cannot dial each other: neither pods nor logs nor the cluster's state pass between them: %s", peer.Name, other.Unmet),
			Do:   fmt.Sprintf("let one of the two be dialled: its firewall or router has to let in %d/tcp, %d/tcp and udp, and %d/udp", f.Ports.API, f.Ports.Gossip, f.Ports.WireGuard),
		}}
	case other.Silent:
		return []admin.Problem{{
			What: fmt.Sprintf("pods of this peer and of %s do not reach each other: it lives, and has answered none of WireGuard's handshakes when there was last something to send", peer.Name),
			Do:   fmt.Sprintf("let %d/udp pass in both directions between the two machines (%s), then look again: rookery net check", f.Ports.WireGuard, peer.Address),
		}}
	case f.Status.Network == "wireguard" || !peer.Hidden && other.Undialled == "":
		return nil
	}
	who, whom := "this peer", peer.Name
	if !peer.Hidden {
		who, whom = whom, who
	}
	return []admin.Problem{{
		What: fmt.Sprintf("pods of this peer and of %s may not reach each other: %s cannot dial %s, and the network %s needs both directions", peer.Name, who, whom, f.Status.Network),
		Do:   fmt.Sprintf("`rookery net use wireguard`, which does with one; or let %s be dialled", whom),
	}}
}

func (f Facts) pods() (all []admin.Problem) {
	for _, w := range f.Status.Pods.Waiting {
		pod, _, _ := strings.Cut(w, ":")
		namespace, name, _ := strings.Cut(pod, "/")
		do := fmt.Sprintf("rookery -n %s describe pod %s", cmp.Or(namespace, "default"), name)
		if strings.Contains(w, ": ImagePullBackOff") || strings.Contains(w, ": ErrImagePull") {
			do += "; where its registry cannot be reached: rookery image load FILE"
		}
		all = append(all, admin.Problem{What: "pod " + w, Do: do})
	}
	return all
}
