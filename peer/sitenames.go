package peer

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/peer/addresses"
)

// siteNames are the names and addresses of the console, the peers and the API, which no namespace's user may serve.
// A peer counts for as long as it is a member, whether it lives or not.
func siteNames(p *Peer) ([]string, error) {
	records, err := p.registry.Peers()
	if err != nil {
		return nil, err
	}
	settings := p.id.Settings()
	var peers, others []string
	addrs := slices.Concat(p.site.Reserved(), settings.ServiceIPs())
	for _, r := range records {
		peers, others = append(peers, r.Name), append(others, r.Name, identity.PeerDNSName(r.Name))
		addrs = append(addrs, addresses.OfRecord(r, settings)...)
	}
	for _, addr := range addrs {
		if addr.IsValid() {
			others = append(others, addr.Unmap().WithZone("").String())
		}
	}
	return slices.Concat(namesInZone(p.cfg.DNS.LAN.Zone, peers), settings.APINames(), others), nil
}

// namesInZone are the site's names in the LAN's zone, the console's first; none without a zone.
func namesInZone(zone string, peers []string) (names []string) {
	if zone = strings.ToLower(strings.Trim(zone, ".")); zone == "" {
		return nil
	}
	names = []string{"console." + zone, zone, "ns.dns." + zone}
	for _, peer := range peers {
		names = append(names, peer+"."+zone)
	}
	return names
}
