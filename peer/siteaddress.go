package peer

import (
	"net/netip"
	"slices"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/control/apiserver/admission"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/peer/addresses"
	"github.com/rundigitalplatform/rookery/peer/siteaddress"
)

// newSiteAddress makes this peer's part in the site's address. One without the setting still learns the others'.
func newSiteAddress(p *Peer) *siteaddress.Keeper {
	return siteaddress.New(siteaddress.Config{
		Self: p.id.Name(), Addresses: p.cfg.SiteAddress, Networks: p.id.Settings().Networks(),
		API: p.cfg.Ports.API, DNS: p.cfg.lanDNSPorts(), Gossip: p.members, Of: p.addresses.Of, Wake: p.live.Wake,
		Rank: func() sitewire.Rank { return siteRank(p) }, Log: p.log.With("component", "network"),
		Own: func() []netip.Addr {
			self := p.addresses.Self()
			self.Address = p.addresses.Underlay()
			own := slices.DeleteFunc(addresses.OfRecord(self, p.id.Settings()), netip.Addr.IsLoopback)
			return append(own, p.network.Own()...) // for a family of which the machine has no address now
		},
	})
}

// siteRank is how well this peer would serve the site's address.
func siteRank(p *Peer) sitewire.Rank {
	name := p.id.Name()
	if !p.serving.Load() {
		return sitewire.Unready
	}
	if p.roster.Unfit(name) != "" {
		return sitewire.Unfit
	}
	node, err := p.api.Informers().Core().V1().Nodes().Lister().Get(name)
	cordoned := err == nil && node.Spec.Unschedulable // which is all that some drains leave on it
	noIngress := p.cfg.Ingress.HTTP == 0 && p.cfg.Ingress.HTTPS == 0 ||
		slices.ContainsFunc(p.faults.List(), func(f ingress.Fault) bool { return f.Port != 0 })
	if self, _ := p.members.Member(name); cordoned || noIngress || self.Hidden {
		return sitewire.Reluctant
	}
	return sitewire.Ready
}

// lanDNSPorts are those at which the LAN is answered names.
func (c Config) lanDNSPorts() (ports []uint16) {
	if !c.LANNames {
		return nil
	}
	if c.DNS.LAN.Listen == nil {
		return []uint16{53}
	}
	for _, at := range c.DNS.LAN.Listen() {
		if !at.Addr().IsLoopback() && !slices.Contains(ports, at.Port()) {
			ports = append(ports, at.Port())
		}
	}
	return ports
}

// siteConsoles are where the API and the console answer at the site's address; none if it has none.
func (p *Peer) siteConsoles() (all []netip.AddrPort) {
	for _, addr := range p.site.InUse() {
		all = append(all, netip.AddrPortFrom(addr, p.cfg.Ports.API))
	}
	return all
}

// heldBySite tells admission the addresses of the cluster itself. The site's are guarded as a peer's are.
func heldBySite(p *Peer) admission.Site {
	held := p.roster.Site(p.cfg.DNS.LAN.Zone)
	ofPeers := held.Peers
	held.Names = func() ([]string, error) { return siteNames(p) }
	held.Peers = func() ([]netip.AddrPort, error) {
		all, err := ofPeers()
		for _, addr := range p.site.Reserved() {
			all = append(all, netip.AddrPortFrom(addr, p.cfg.Ports.API))
		}
		return all, err
	}
	return held
}
