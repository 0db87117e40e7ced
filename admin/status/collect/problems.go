package collect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/network/ingress"
)

// Site implements monitor.Config.
func (c *Collector) Site() monitor.Site {
	raft := c.cfg.Store.Status()
	return monitor.Site{Peers: c.cfg.Roster.Info(), Leader: raft.Leader, Term: raft.Term}
}

// Own is what only this peer can see.
func (c *Collector) Own(ctx context.Context, thorough bool) monitor.Report {
	raft := c.cfg.Store.Status()
	f := status.Facts{
		Status: c.summary(), Now: time.Now(), Address: c.addressFacts(), Fenced: c.cfg.Parts.Fenced(),
		Superseded: raft.Superseded, Ports: c.cfg.Daemon.Ports, Unrouted: c.cfg.Parts.Unrouted(),
		Strain: status.Strain{
			Running: time.Since(c.cfg.Daemon.Started), Mended: c.cfg.Daemon.Mended, Repair: raft.Repair,
			Refusals: status.Refusals(c.cfg.Parts.Refusals()),
		},
	}
	pods, err := c.remember(f.Status.Peers)
	f.State = err
	var asking sync.WaitGroup
	asking.Go(func() { _, f.Engine = c.engineStatus(ctx) })
	asking.Go(func() { f.Found = c.cfg.Parts.SelfChecks(ctx, thorough) })
	asking.Wait()
	var unreached []string
	if c.cfg.Parts.Unreached != nil {
		unreached = c.cfg.Parts.Unreached()
	}
	f.Others = c.cfg.Roster.Others(unreached)
	if len(f.Status.Peers) > 1 { // a site's only peer is public by default
		f.Found = append(f.Found, c.publicPorts(pods)...)
	}

	r := monitor.Report{Running: time.Since(c.cfg.Daemon.Started), Lacks: map[string]string{}}
	r.New = slices.ContainsFunc(f.Status.Peers, func(peer adminapi.PeerInfo) bool {
		return peer.Self && c.cfg.Daemon.Started.Sub(peer.Joined).Abs() < joinTime
	})
	for _, pod := range status.Exposed(pods) {
		if pod.Spec.NodeName == c.cfg.Daemon.Name {
			continue
		}
		if why := c.cfg.Agent.LacksImage(pod); why != "" {
			r.Lacks[pod.Namespace+"/"+pod.Name] = why
		}
	}
	if c.cfg.Parts.LAN != nil {
		r.LAN = c.cfg.Parts.LAN()
	}
	r.FullLeader = c.cfg.Parts.FullLeader != nil && c.cfg.Parts.FullLeader()
	r.Problems, r.Digest = f.Own(), c.digest(c.cfg.Store.Revision())
	return r
}

// remember notes where pods and volumes are, and returns the pods. Every peer does, because the judge may be what fails.
func (c *Collector) remember(peers []adminapi.PeerInfo) ([]*corev1.Pod, error) {
	core := c.cfg.Informers.Core().V1()
	pods, err := core.Pods().Lister().List(labels.Everything())
	volumes, err2 := core.PersistentVolumes().Lister().List(labels.Everything())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.working = c.working.With(peers, status.Snapshot{Pods: pods, Volumes: volumes})
	return pods, cmp.Or(err, err2)
}

// joinTime is how far apart a peer's record and the start of its daemon are if it has joined with that start.
const joinTime = 10 * time.Second

func (c *Collector) addressFacts() status.Address {
	a := status.Address{Given: c.cfg.Daemon.Advertised}
	if !a.Given.IsValid() {
		return a
	}
	self, _ := c.cfg.Gossip.Member(c.cfg.Daemon.Name)
	met := slices.ContainsFunc(c.cfg.Gossip.Snapshot(), func(m cluster.Member) bool { return !m.Self && m.State.Up() })
	a.Dialled = met && !self.Hidden
	a.Have, a.Unread = cluster.Addresses(c.cfg.Daemon.Settings.Networks())
	return a
}

// publicPorts are the ports that are open at this peer's public address although nobody asked for it.
func (c *Collector) publicPorts(pods []*corev1.Pod) []adminwire.Problem {
	self := c.cfg.Daemon.Name
	services, _ := c.cfg.Informers.Core().V1().Services().Lister().List(labels.Everything()) // a cache has no errors
	services = slices.DeleteFunc(services, status.ChoosesItsAddresses)
	pods = slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool {
		return pod.Spec.NodeName != self || !status.HasUnchosenHostPorts(pod)
	})
	if len(services)+len(pods) == 0 {
		return nil
	}
	addresses, err := cluster.Addresses(c.cfg.Daemon.Settings.Networks())
	if err != nil {
		c.cfg.Log.Warn("this machine's public addresses are not known", "err", err)
	}
	addresses = append(addresses, c.cfg.Daemon.Advertised)
	return append(status.PublicPorts(self, addresses, services), status.PublicHostPorts(self, addresses, pods)...)
}

// Shared is what any peer can see.
func (c *Collector) Shared(ctx context.Context, heard func() monitor.Heard) ([]adminwire.Problem, bool) {
	var volumes []adminwire.Problem
	var asking sync.WaitGroup
	asking.Go(func() { volumes = c.cfg.Parts.Volumes(ctx) })
	quorum := c.hasQuorum(ctx)
	objects, err := c.cfg.Objects.Read(ctx, c.cfg.Store.Revision())
	h := heard()
	f := status.Facts{
		Status: c.summary(), Now: time.Now(), Nodes: objects.Nodes, Others: c.cfg.Roster.Others(nil), Announced: h.Announced,
		Ports: c.cfg.Daemon.Ports,
	}
	f.Status.Quorum = quorum
	objects.Alive, objects.Faults = c.cfg.Parts.Alive, c.routeFaults(objects)
	objects.Lacks = func(peer string, pod *corev1.Pod) string { return h.Lacks[peer][pod.Namespace+"/"+pod.Name] }
	objects.BacksUpVolumes, objects.LAN = c.cfg.Parts.BacksUpVolumes, c.lan(h)
	objects.IngressPorts = func(node *corev1.Node) []string {
		return strings.Split(node.Annotations[ingress.PortsAnnotation], ",")
	}
	found := append(f.Shared(), status.Certificates(c.cfg.Parts.Served(), f.Now)...)
	if quorum { // else the objects say how it was
		found = append(found, objects.Problems()...)
	}
	if quorum && f.Status.Leader == f.Status.Peer {
		found = append(found, c.diverged(ctx, h.Digests)...)
	}
	if err != nil {
		found = append(found, adminwire.Problem{
			ID: "cluster/objects", Early: adminwire.Hidden,
			What: fmt.Sprintf("not all objects can be read on %s: %v", c.cfg.Daemon.Name, err),
			Do:   adminwire.ReadLog(c.cfg.Daemon.Name),
		})
	}
	asking.Wait()
	if found = append(found, volumes...); quorum && err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		objects.WhileRestarting(found, f.Status.Peers)
		status.WithoutRoom(found, h.FullLeader)
		found = status.WhileOff(found, f.Status.Peers)
		found = status.Incidents(found, f.Status.Peers, objects, c.working.WithCopies(h.Copies))
	} else if !quorum {
		status.WithoutQuorum(found)
		if err == nil {
			status.Standstill(found, f.Status, objects, c.cfg.Parts.NeedsLease)
		}
	}
	objects.Refer(found)
	return found, quorum
}

func (c *Collector) lan(h monitor.Heard) status.LAN {
	lan := status.LAN{Reports: h.LAN, Ranges: c.cfg.Parts.LoadBalancer}
	if c.cfg.Parts.SiteAddresses != nil {
		lan.Site = c.cfg.Parts.SiteAddresses()
	}
	return lan
}

// routeFaults are what Ingresses and Gateways ask for and do not get.
func (c *Collector) routeFaults(objects status.Objects) (all []status.Fault) {
	classes, err := c.cfg.Informers.Networking().V1().IngressClasses().Lister().List(labels.Everything())
	if err != nil {
		c.cfg.Log.Error("ingress classes are not readable", "err", err)
	}
	for _, ing := range objects.Ingresses {
		if why := ingress.Unserved(ing, classes); why != "" {
			all = append(all, status.Fault{Kind: "Ingress", Namespace: ing.Namespace, Name: ing.Name, Message: why})
		}
	}
	for _, f := range c.cfg.Parts.Faults() {
		if f.Port == 0 {
			all = append(all, status.Fault{
				Kind: f.Object.Kind, Namespace: f.Object.Namespace, Name: f.Object.Name, Message: f.Message, Closed: f.Closed,
			})
		}
	}
	return all
}
