package roster

import (
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/liveness"
	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/peer/addresses"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Snapshot has the peers with a record; gossip alone makes nobody a member.
func (ro *Roster) Snapshot() map[string]controller.Member {
	records, err := ro.cfg.Records.Peers()
	if err != nil {
		ro.cfg.Log.Error("peer records are not readable", "err", err)
		return nil
	}
	all := map[string]controller.Member{}
	voting, site := ro.cfg.Raft.Status().Voters, ro.faults()
	var hidden []string
	reached := 0 // peers that live, with addresses that lead there
	for _, r := range records {
		member := controller.Member{Witness: r.Witness, Replica: !slices.Contains(voting, r.Name), Off: r.Power.Off()}
		if ro.cfg.Awaited != nil {
			member.Awaited, member.Stale = ro.cfg.Awaited(r.Name)
		}
		seen, ok := ro.cfg.Gossip.Member(r.Name)
		if ok {
			switch {
			case seen.Self || seen.State.Up():
				member.Liveness = controller.Alive
			case seen.State != cluster.StateUnknown:
				member.Liveness = controller.Dead
			}
			member.Restarting = ro.restarting(seen)
			if seen.Address.IsValid() {
				r.Address, r.Port = seen.Address, seen.Port
			}
		}
		if r.Name == ro.cfg.Self {
			member.Liveness = controller.Alive
		}
		switch fitness.Judge(site, r.Name) {
		case fitness.Unfit:
			member.Liveness, member.Unfit, member.Yielding = controller.Dead, site[r.Name].Cause, ro.yields(site, r.Name)
		case fitness.Recovering, fitness.Slow:
			member.Recovering = true
		case fitness.Spared: // no pod could start there, so none is to be stopped for one that would
			member.Recovering = site[r.Name].Ability == fitness.Disk
		}
		for _, a := range addresses.OfRecord(r, ro.cfg.Settings) {
			member.Addresses = append(member.Addresses, netip.AddrPortFrom(a, r.Port))
		}
		if seen.Hidden {
			hidden = append(hidden, r.Name)
		} else if member.Liveness == controller.Alive {
			reached++
		}
		all[r.Name] = member
	}
	if reached == 0 {
		return all // better addresses that lead somewhere for some than none
	}
	for _, name := range hidden { // pods elsewhere do not get there
		member := all[name]
		member.Addresses = nil
		all[name] = member
	}
	return all
}

func (ro *Roster) restarting(m cluster.Member) bool {
	return ro.cfg.Restarting != nil && ro.cfg.Restarting(m)
}

// Subscribe wakes on changes of gossip; a new record comes with gossip of its peer.
func (ro *Roster) Subscribe() (<-chan struct{}, func()) { return ro.cfg.Gossip.Subscribe() }

// VolumePeers are the peers as the life cycle of volumes sees them.
func (ro *Roster) VolumePeers(lister corelisters.NodeLister) map[string]lifecycle.Peer {
	nodes, err := lister.List(labels.Everything())
	if err != nil {
		ro.cfg.Log.Error("nodes are not readable", "err", err)
	}
	return controller.VolumePeers(nodes, ro.Snapshot(), time.Since(ro.cfg.Started) > liveness.Unheard, time.Now())
}

// VoterRecords implements voters.Config.Records.
func (ro *Roster) VoterRecords() (all []voters.Record, err error) {
	records, err := ro.cfg.Records.Peers()
	for _, r := range records {
		all = append(all, voters.Record{Name: r.Name, Leaving: r.Removing, Witness: r.Witness, Off: r.Power.Off()})
	}
	return all, err
}

// VoterMembers implements voters.Config.Members.
func (ro *Roster) VoterMembers() map[string]voters.Member {
	all := map[string]voters.Member{}
	for _, m := range ro.cfg.Gossip.Snapshot() {
		all[m.Name] = voters.Member{
			Alive: m.Self || m.State.Up(), Since: m.Since, Index: m.Index,
			Hidden: m.Hidden, Full: m.Ailing(), Unmet: ro.unmet(m) != nil,
		}
	}
	return all
}
