package roster

import (
	"net/netip"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/peer/addresses"
)

// Consoles are the peers that serve the console: all but witnesses.
func (ro *Roster) Consoles() (all []apiserver.ConsolePeer) {
	records, err := ro.cfg.Records.Peers()
	if err != nil {
		ro.cfg.Log.Error("peer records are not readable", "err", err)
	}
	for _, r := range records {
		if r.Witness || r.Removing {
			continue
		}
		self := r.Name == ro.cfg.Self
		peer := apiserver.ConsolePeer{
			Name: r.Name, Self: self, Alive: self || ro.cfg.Alive(r.Name), OtherVersion: !self && r.Version != ro.cfg.Version,
			Faulty: ro.Faulty(r.Name),
		}
		at := ro.cfg.Addresses(r.Name)
		if len(at) == 0 { // gossip has not met it
			at = addresses.OfRecord(r, ro.cfg.Settings)
		}
		for _, a := range at {
			peer.Addresses = append(peer.Addresses, netip.AddrPortFrom(a, r.Port))
		}
		all = append(all, peer)
	}
	return all
}
