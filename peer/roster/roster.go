// Package roster joins the peer records, gossip and Raft into the lists of peers that other packages ask for: the
// controllers, the choice of voters, DNS, announcements on the LAN, volumes and status. It keeps no state.
package roster

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	apiadmission "github.com/rundigitalplatform/rookery/control/apiserver/admission"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Records are the peers of the cluster. [cluster.Registry] has them.
type Records interface {
	Peers() ([]cluster.Peer, error)
}

// Gossip says who lives. [cluster.Members] is one.
type Gossip interface {
	Snapshot() []cluster.Member
	Member(name string) (cluster.Member, bool)
	Subscribe() (wake <-chan struct{}, cancel func())
}

// Raft says who votes and leads. [raftstore.Replicated] is one.
type Raft interface {
	Status() raftstore.Status
	Progress() uint64
}

// Port knows the connections with other peers. [cluster.Port] is one.
type Port interface {
	Hidden(name string) (hidden, known bool)
	Linked(name string) bool
}

// Config is what a [Roster] needs; all but Restarting and Awaited is required.
type Config struct {
	Self, Version string
	Started       time.Time // of this daemon
	Settings      identity.Settings
	// Awaited returns Awaited and Stale of a peer's [controller.Member].
	Awaited    func(peer string) (left time.Duration, stale bool)
	Records    Records
	Gossip     Gossip
	Raft       Raft
	Port       Port
	Meeting    func(peer string) cluster.Meeting
	Alive      func(peer string) bool
	Restarting func(cluster.Member) bool
	Addresses  func(peer string) []netip.Addr
	Log        *slog.Logger
}

// Roster answers from memory, also without a quorum. Its methods may be called concurrently.
type Roster struct{ cfg Config }

// New returns the roster as this peer sees it.
func New(cfg Config) *Roster { return &Roster{cfg: cfg} }

// Living names the other peers that live, without witnesses.
func (ro *Roster) Living() (names []string) {
	for _, m := range ro.cfg.Gossip.Snapshot() {
		if !m.Self && !m.Witness && m.State.Up() {
			names = append(names, m.Name)
		}
	}
	return names
}

// Known names the other peers that gossip knows, dead or alive, without witnesses.
func (ro *Roster) Known() (names []string) {
	for _, m := range ro.cfg.Gossip.Snapshot() {
		if !m.Self && !m.Witness {
			names = append(names, m.Name)
		}
	}
	return names
}

// Oldest names the peer that joined first.
func (ro *Roster) Oldest() string {
	records, err := ro.cfg.Records.Peers()
	if err != nil || len(records) == 0 {
		return ro.cfg.Self // status tells of records that are not readable
	}
	return slices.MinFunc(records, func(a, b cluster.Peer) int { return a.Joined.Compare(b.Joined) }).Name
}

// Announcers are the peers that live and balance Services for others on the LAN: all but witnesses and the unfit.
func (ro *Roster) Announcers() (peers []announce.Peer) {
	records, err := ro.cfg.Records.Peers()
	if err != nil {
		ro.cfg.Log.Error("peer records are not readable", "err", err)
		return nil
	}
	site := ro.faults()
	for _, r := range records {
		if r.Witness || r.Name != ro.cfg.Self && !ro.cfg.Alive(r.Name) || fitness.Judge(site, r.Name) == fitness.Unfit {
			continue
		}
		seen, _ := ro.cfg.Gossip.Member(r.Name)
		peers = append(peers, announce.Peer{
			Name: r.Name, Addresses: ro.cfg.Addresses(r.Name), Hidden: seen.Hidden, Medium: seen.Medium,
		})
	}
	return peers
}

// Balancers are the peers that forward what comes from outside.
func (ro *Roster) Balancers() (all []dnsserver.Peer) {
	site := ro.faults()
	for _, m := range ro.cfg.Gossip.Snapshot() {
		if addrs := ro.cfg.Addresses(m.Name); len(addrs) > 0 && !m.Witness {
			works := ro.cfg.Alive(m.Name) && fitness.Judge(site, m.Name) != fitness.Unfit
			all = append(all, dnsserver.Peer{Name: m.Name, Addrs: addrs, Alive: works, Hidden: m.Hidden})
		}
	}
	slices.SortFunc(all, func(a, b dnsserver.Peer) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Site tells admission what the cluster itself holds on the network.
func (ro *Roster) Site(lanZone string) apiadmission.Site {
	site := apiadmission.Site{LANZone: lanZone, Peers: func() (ports []netip.AddrPort, _ error) {
		records, err := ro.cfg.Records.Peers()
		for _, r := range records {
			for _, a := range []netip.Addr{r.Address, r.OtherAddress} {
				if a.IsValid() {
					ports = append(ports, netip.AddrPortFrom(a, r.Port), netip.AddrPortFrom(a, r.GossipPort))
				}
			}
		}
		return ports, err
	}}
	site.Networks = []netip.Prefix{netip.MustParsePrefix(compose.DockerBridge + "/32")} // for pods it is the peers
	for _, r := range ro.cfg.Settings.Ranges() {
		site.Networks = append(site.Networks, r.PodCIDR, r.ServiceCIDR)
	}
	return site
}
