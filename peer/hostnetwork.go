package peer

import (
	"context"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/listening"
	"github.com/rundigitalplatform/rookery/peer/hostnetwork"
)

// newHostNetwork makes this peer's part in the one host that Compose projects expect.
func newHostNetwork(p *Peer) (*hostnetwork.Keeper, error) {
	firewall, has := p.network.(walled)
	if !has {
		firewall = unwalled{}
	}
	return hostnetwork.New(hostnetwork.Config{
		Self: p.id.Name(), Informers: p.api.Informers().Core().V1(), Client: p.client.CoreV1().Nodes(),
		Networks: p.id.Settings().Networks(), Alive: p.routes.Reached, Attached: p.network.Addresses, Site: p.site.Rules,
		Sockets: listening.Sockets, Owners: listening.Owners, Log: p.log.With("component", "network"),
		ExemptsNAT: firewall.FirewallExemptsNAT, Opens: firewall.FirewalldOpens,
		Changed: func() { p.balancer.HostsChanged() }, // which is made next
	})
}

// walled is a [PodNetwork] on a machine that can have other programs' firewalls, as Linux can.
type walled interface {
	FirewallExemptsNAT() (bool, error)
	FirewalldOpens(context.Context, []published.Port) ([]published.Port, error)
}

var _ walled = (*network.Network)(nil)

// unwalled stands in for the firewall of any other.
type unwalled struct{}

func (unwalled) FirewallExemptsNAT() (bool, error) { return false, nil }

func (unwalled) FirewalldOpens(context.Context, []published.Port) ([]published.Port, error) {
	return nil, nil
}
