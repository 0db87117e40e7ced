package selfcheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/status/netcheck"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/dnsserver"
)

// ports are those that somebody else has.
func (c *Checker) ports() (all []adminwire.Problem) {
	unserved := c.cfg.Ports.DNS()
	slices.SortFunc(unserved, func(a, b dnsserver.Unserved) int {
		return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Err.Error(), b.Err.Error()))
	})
	for _, u := range unserved {
		ofCluster := func(r identity.Ranges) bool { return r.DNS == u.Addr.Addr() }
		if slices.ContainsFunc(c.cfg.Settings.Ranges(), ofCluster) {
			all = append(all, c.problem("dns", adminwire.Critical,
				"there is no cluster DNS, so its pods cannot resolve names: "+u.Err.Error(), u.Cure))
		} else {
			all = append(all, c.problem("lan-dns", adminwire.Warning, "DNS for the LAN is down: "+u.Err.Error(),
				u.Cure+"; or give lan-dns another port, and have the other server forward lan-zone to it"))
		}
	}
	for _, f := range c.cfg.Ports.Ingress() {
		if f.Port != 0 {
			all = append(all, c.problem(fmt.Sprint("port/", f.Port), adminwire.Warning,
				"Ingresses and Gateways are not served: "+f.Message, f.Cure))
		}
	}
	if problem := c.cfg.Ports.Kubelet(); problem != nil {
		all = append(all, *problem)
	}
	return all
}

// published are the ports of Services that programs of this machine keep.
func (c *Checker) published() (all []adminwire.Problem) {
	if c.cfg.Ports.Published == nil {
		return nil
	}
	for _, u := range c.cfg.Ports.Published() {
		part := fmt.Sprintf("published/%s/%s/%s", u.Namespace, u.Service, u.Port)
		known := func(p adminwire.Problem) bool { return p.ID == adminwire.PeerID(c.cfg.Self, part) }
		if u.Passing || u.Aside() || slices.ContainsFunc(all, known) {
			continue
		}
		all = append(all, c.problem(part, adminwire.Warning,
			fmt.Sprintf("Service %s/%s does not answer at %s: %s listens there", u.Namespace, u.Service, u.Port, u.Program),
			"stop that program, or publish another port; the other peers answer"))
	}
	return all
}

// masqueraded are the Services that answer through this peer, but do not see who asks, and the services on
// other hosts' networks, which refuse its clients for that reason.
func (c *Checker) masqueraded() (all []adminwire.Problem) {
	if c.cfg.Ports.Masqueraded == nil {
		return nil
	}
	for _, p := range c.cfg.Ports.Masqueraded() {
		var effects []string
		if names := c.cfg.Ports.PublishedOn(p.Name); len(names) > 0 {
			effects = append(effects, fmt.Sprintf(
				"published ports answer, but the pods of %s on %s see a private address in place of their clients'",
				strings.Join(names, ", "), p.Name))
		}
		if on := c.cfg.Ports.ListeningOn; on != nil && len(on(p.Name)) > 0 {
			effects = append(effects, fmt.Sprintf("while %s has the site's address, it refuses the clients of %s on %s",
				c.cfg.Self, strings.Join(on(p.Name), ", "), p.Name))
		}
		if len(effects) == 0 {
			continue
		}
		why := "the tunnel between the two peers carries no packets"
		cure := fmt.Sprintf("run `rookery check` on %s and %s. Both need the kernel module vxlan, and a firewall must "+
			"accept 290/udp from the pod range and forward to pods what arrives on rookery-pub", c.cfg.Self, p.Name)
		problem := c.problem("client-tunnel/"+p.Name, adminwire.Warning, strings.Join(effects, "; ")+": "+why, cure)
		problem.Early = adminwire.Hidden
		all = append(all, problem)
	}
	return all
}

// conflicts are this peer's load balancer addresses that another machine has, too.
func (c *Checker) conflicts() (all []adminwire.Problem) {
	if c.cfg.Conflicts == nil {
		return nil
	}
	for _, found := range c.cfg.Conflicts() {
		what := fmt.Sprintf("the address %s is also used by the machine with the MAC address %s, "+
			"so clients reach either one", found.Address, found.MAC)
		all = append(all, c.problem("conflict/"+found.Address.String(), adminwire.Warning, what,
			"give that machine another address, and keep site-address and load-balancer-addresses outside of the DHCP range; "+
				"after a restore it may be a peer of the other cluster: stop the one that was not restored"))
	}
	return all
}

// signIns are the servers of Ingresses' auth-url that this peer cannot ask.
func (c *Checker) signIns() (all []adminwire.Problem) {
	for _, f := range c.cfg.AuthFailures() {
		what := fmt.Sprintf("the auth server %s is unreachable, so nobody is let in to %s: %v", f.Server,
			strings.Join(f.Ingresses, ", "), f.Err)
		all = append(all, c.problem("auth/"+f.Server, adminwire.Warning, what,
			"start that server, or correct the annotation auth-url"))
	}
	return all
}

func (c *Checker) paths(ctx context.Context) (all []adminwire.Problem) {
	for _, path := range c.cfg.Paths(ctx, false) {
		if why := netcheck.TooSmall(c.cfg.Settings, path); why != "" {
			all = append(all, c.problem("mtu/"+path.Peer, adminwire.Warning, why,
				"raise the MTU on that path (a tunnel, a VPN, a router's uplink), then run `rookery net check`"))
		} else if c.cfg.Prober != nil && c.cfg.Prober.LosesLarge(path.Peer) {
			all = append(all, c.problem("mtu/"+path.Peer, adminwire.Warning,
				fmt.Sprintf("the path to %s has an MTU below %d: only small probes pass, "+
					"and echo requests do not find the limit", path.Peer, cmp.Or(path.MTU, path.Most)),
				"allow ICMP echo between the two machines, and run `rookery net check`; "+
					"or give their network devices the path's MTU, and restart rookery and the pods there"))
		}
	}
	return all
}

// forwarding says that the probes of this peer to itself are lost, or the connections of clients.
func (c *Checker) forwarding(ctx context.Context) []adminwire.Problem {
	if c.cfg.Prober == nil {
		return nil
	}
	if err := c.cfg.Prober.Fault(); err != nil {
		return []adminwire.Problem{c.problem("forwarding", adminwire.Critical, err.Error(), c.cfg.Prober.Cure())}
	}
	if what, cure := c.cfg.Prober.Firewalled(ctx); what != "" {
		return []adminwire.Problem{c.problem("forwarding", adminwire.Critical, what, cure)}
	}
	return nil
}

// overlaps are other programs' routes into the cluster's networks.
func (c *Checker) overlaps() []adminwire.Problem {
	if c.cfg.Prober == nil {
		return nil
	}
	if what, cure := c.cfg.Prober.Overlaps(); what != "" {
		return []adminwire.Problem{c.problem("overlap", adminwire.Warning, what, cure)}
	}
	return nil
}

func (c *Checker) firewall(ctx context.Context, thorough bool) (all []adminwire.Problem) {
	c.mu.Lock()
	recent := time.Since(c.open) < firewallEvery
	c.mu.Unlock()
	if recent && !thorough {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	open := time.Now()
	for _, r := range c.cfg.Settings.Ranges() {
		if f := c.cfg.Firewall(ctx, r.PodCIDR); ctx.Err() != nil {
			open = time.Time{}
		} else if !f.OK {
			open = time.Time{}
			all = append(all, c.problem(strings.ReplaceAll(f.Name, " ", "/"), adminwire.Critical, f.Detail, f.Cure))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = open
	return all
}

// standIns is that the kernel cannot send pods' DNS queries to other peers.
func (c *Checker) standIns() []adminwire.Problem {
	if c.cfg.StandIns == nil || c.cfg.StandIns() == nil {
		return nil
	}
	return []adminwire.Problem{c.problem("dns-stand-ins", adminwire.Remark,
		"its pods resolve no names while its daemon restarts, because the kernel lacks nft_socket or nft_hash",
		"run `modprobe -a nft_socket nft_hash` there, or install a kernel that has them; then restart rookery")}
}
