package selfcheck

import "github.com/rundigitalplatform/rookery/api/adminwire"

// Loops are the parts that keep something as the API says. Each returns the error of its last try; a nil one is a part
// that this peer does not have.
type Loops struct {
	Node, Volumes, GossipKey, Services, Policies, AppArmor, ACMEDNS, Usage, Crashes, Announcements, ClientTunnel func() error
}

// loops are those that have failed at their last try.
func (c *Checker) loops() (all []adminwire.Problem) {
	failed := func(last func() error, part, severity, what string) {
		if last == nil {
			return
		}
		if err := last(); err != nil {
			problem := c.problem(part, severity, what+": "+err.Error(),
				"it is retried automatically; if this lasts, run `rookery check` and "+adminwire.ReadLog(c.cfg.Self))
			problem.Early = adminwire.Hidden
			all = append(all, problem)
		}
	}
	l := c.cfg.Loops
	if c.cfg.Leader() != "" { // else no write works, and that is told
		failed(l.Node, "node", adminwire.Warning, "its Node cannot be written, so it gets no pods")
		failed(l.Volumes, "volumes", adminwire.Warning, "volumes cannot be set up or updated")
	}
	failed(l.GossipKey, "gossip-key", adminwire.Warning, "the cluster's new gossip key cannot be stored")
	failed(l.Services, "services", adminwire.Critical, "the nftables rules of Services cannot be written")
	failed(l.Policies, "policies", adminwire.Critical, "the nftables rules of NetworkPolicies cannot be written")
	failed(l.ClientTunnel, "client-tunnel", adminwire.Warning,
		"the tunnel that keeps the addresses of published ports' clients is not set up")
	failed(l.AppArmor, "apparmor", adminwire.Warning,
		"processes in containers with allowPrivilegeEscalation: false cannot signal each other")
	failed(l.ACMEDNS, "acme-dns", adminwire.Warning, "no certificate could be ordered by DNS-01")
	failed(l.Usage, "usage", adminwire.Warning, "the usage history of pods cannot be saved")
	failed(l.Crashes, "crashes", adminwire.Warning, "the logs of crashed containers cannot be saved")
	failed(l.Announcements, "announcements", adminwire.Warning, "addresses on the LAN are not announced")
	return all
}
