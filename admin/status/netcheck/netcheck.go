// Package netcheck answers `rookery net`: it probes the other peers, their pods, the API's Service and DNS from this
// peer and from a pod on it, and explains what this peer makes of a Service. It changes nothing.
package netcheck

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/balance"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/network/services"
)

const (
	// netTimeout is how long one try may take: longer than two lost packets.
	netTimeout = 4 * time.Second
	// insideTimeout is how long it may take until there is a pod to try from.
	insideTimeout = 15 * time.Second
	// discard is a port that few pods listen on; a refusal is an answer as well.
	discard = 9
)

// Network is the pod network. [network.Network] is one.
type Network interface {
	Paths(ctx context.Context, look bool) []network.Path
	Inside(ctx context.Context, uid string, f func(network.Dial)) error
}

// Config is what a [Checker] needs; all of it is required.
type Config struct {
	Self      string
	Settings  identity.Settings
	Network   Network
	Informers informers.SharedInformerFactory // with those of pods, policies, Services and their slices running
	Records   func() ([]cluster.Peer, error)
	Alive     func(peer string) bool
	Reached   func(peer string) bool // by the probes; nil: all are
	// Selves and Split are what the rules of Services are written with.
	Selves func() []services.Self
	Split  func(*corev1.Service) *balance.Split
	// Unserved are the published ports that programs of this machine keep; nil: none.
	Unserved func() []services.Unserved
	Log      *slog.Logger
}

// Checker looks at the network from one peer. Its methods may be called concurrently.
type Checker struct{ cfg Config }

// New returns the checker of this peer.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Check looks for the path MTU to each other peer, and tries to reach the others from this
// peer, and from a pod on it: each peer on the pod network, one pod on each peer, the API's Service, and DNS; of each
// IP family that the cluster has. The pod is an empty network namespace, attached as any pod is for as long as the
// check takes.
func (c *Checker) Check(ctx context.Context) []adminapi.Probe {
	self, pod := c.cfg.Self, "a pod on "+c.cfg.Self
	records, err := c.cfg.Records()
	if err != nil {
		return []adminapi.Probe{{From: self, To: "the peers", What: "pod network", Failed: err.Error()}}
	}
	paths := make(chan []adminapi.Probe, 1)
	go func() { paths <- c.lookAtPaths(ctx) }()
	pods, untried := c.podTargets()
	targets := slices.Concat(c.peerTargets(records), pods, c.serviceTargets())
	all := try(ctx, self, targets, new(net.Dialer).DialContext)
	inside, cancel := context.WithTimeout(ctx, insideTimeout)
	defer cancel()
	err = c.cfg.Network.Inside(inside, "rookery-net-check-"+rand.Text(), func(dial network.Dial) {
		all = append(all, try(inside, pod, targets, dial)...)
	})
	if err != nil {
		all = append(all, adminapi.Probe{From: pod, To: "everything", What: "pod network", Failed: err.Error()})
	}
	return slices.Concat(all, untried, <-paths)
}

// lookAtPaths says what packets get to the other peers.
func (c *Checker) lookAtPaths(ctx context.Context) (all []adminapi.Probe) {
	for _, path := range c.cfg.Network.Paths(ctx, true) {
		probe := adminapi.Probe{From: c.cfg.Self, To: path.Peer, What: "path", Failed: TooSmall(c.cfg.Settings, path)}
		switch {
		case path.Silent:
			probe.Note = "its MTU is not known, as echo requests to " + path.To.String() + " are not answered"
		case path.MTU > 0:
			probe.Note = Smaller(path)
		}
		all = append(all, probe)
	}
	return all
}

// Smaller says of a path that carries less than others what that means.
func Smaller(path network.Path) string {
	return fmt.Sprintf("it carries %d bytes, and up to %d are sent elsewhere; "+
		"pods' packets there are at most %d bytes, which TCP adapts to", path.MTU, path.Most, path.Room)
}

// TooSmall says what does not work over a path; "" if all does.
func TooSmall(settings identity.Settings, path network.Path) string {
	for _, r := range settings.Ranges() {
		if r.PodCIDR.Addr().Is6() && path.Room < overlay.MinIPv6 {
			return fmt.Sprintf("the path to %s (%s) carries %d bytes, which leaves pods %d, and IPv6 needs %d: "+
				"its larger packets get lost", path.Peer, path.To, path.MTU, path.Room, overlay.MinIPv6)
		}
	}
	if path.MTU > 0 && path.MTU < overlay.MinIPv6 {
		return fmt.Sprintf("the path to %s (%s) has an MTU of %d bytes, and peers send each other up to %d: "+
			"their connections hang unless a router reports the limit", path.Peer, path.To, path.MTU, overlay.MinIPv6)
	}
	return ""
}

// try probes all targets at once.
func try(ctx context.Context, from string, targets []target, dial network.Dial) []adminapi.Probe {
	ctx, cancel := context.WithTimeout(ctx, netTimeout)
	defer cancel()
	all := make([]adminapi.Probe, len(targets))
	var wait sync.WaitGroup
	for i, w := range targets {
		all[i] = adminapi.Probe{From: from, To: w.to, What: w.what}
		wait.Go(func() {
			if err := w.reach(ctx, dial); err != nil {
				all[i].Failed = err.Error()
			}
		})
	}
	wait.Wait()
	return all
}
