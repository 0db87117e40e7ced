package status

import (
	"cmp"
	"fmt"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

// unfit is the problem of a peer that has a fault, or had one when it was last heard.
func (f Facts) unfit(peer adminapi.PeerInfo) adminwire.Problem {
	ports := fmt.Sprintf("check the load of %s, and that no firewall blocks %d/tcp to the other peers", peer.Name, f.Ports.API)
	cure := map[fitness.Ability]string{
		fitness.Disk: "check `dmesg`, `df -h` and `df -i` on " + peer.Name + "; free some space, " +
			"or repair or replace the disk and reboot",
		fitness.Containers: "on " + peer.Name + ", run `systemctl restart podman.socket podman.service`, " +
			"then `rookery check --pod`; check that /run has free space, and that runc or crun works",
		fitness.Network: "run `rookery check` and `rookery net check` on " + peer.Name,
		fitness.State:   ports, fitness.Lease: ports,
	}
	p := adminwire.Problem{
		ID: adminwire.PeerID(peer.Name, adminwire.Unfit), Severity: adminwire.Critical, Patience: electionTime,
		What: fmt.Sprintf("peer %s cannot do its work: %s. ", peer.Name, peer.Fault.Cause),
		Do:   cmp.Or(cure[peer.Fault.Ability], adminwire.ReadLog(peer.Name)),
	}
	if peer.Fault.Forked {
		p.Do = fmt.Sprintf("stop the clone. If this lasts for two minutes more, stop rookery on %s, move the folder raft out "+
			"of its data directory, and start it again: it fetches the leader's state", peer.Name)
	}
	switch peer.Fitness {
	case fitness.Unfit:
		if !f.Status.Quorum && LeftBehind(f.Status) == "" {
			p.What += "Nothing is moved without a quorum"
			break
		}
		p.What += "Other peers take its addresses, and the pods that can run elsewhere"
	case fitness.Spared:
		if peer.Fault.Tolerated {
			p.What += "It keeps its pods, because the other peers could not take all that have volumes"
			break
		}
		p.What += "Nothing is moved, because no other peer is healthier"
	case fitness.Slow:
		p.What = fmt.Sprintf("peer %s is slow: %s. It keeps its pods, and gets no new ones", peer.Name, peer.Fault.Cause)
		p.ID, p.Severity = adminwire.PeerID(peer.Name, "slow-disk"), adminwire.Remark
		p.Do = "nothing: other peers take over if this lasts for a minute"
	case fitness.Recovering:
		p.What = fmt.Sprintf("peer %s works again (before, %s), and gets no new pods yet", peer.Name, peer.Fault.Cause)
		p.Severity, p.Do = adminwire.Warning, "nothing: it gets pods again after 30 s without a fault"
	default:
		p.What += "Since then it has stopped answering"
	}
	return p
}

// works tells whether a peer lives and can do its work.
func works(peer adminapi.PeerInfo) bool {
	return peer.State == adminapi.Alive && (peer.Fault.Ability == "" || peer.Fault.Over)
}

// LeftBehind names another peer to ask, if this one lacks a quorum only by a fault of its own; else it is "".
func LeftBehind(s adminapi.Status) (other string) {
	unfit, working := false, 0
	for _, peer := range s.Peers {
		switch {
		case peer.Name == s.Peer:
			unfit = peer.Fitness == fitness.Unfit
		case !works(peer):
			return ""
		default:
			if working++; !peer.Witness {
				other = peer.Name
			}
		}
	}
	if s.Quorum || !unfit || working < 2 {
		return ""
	}
	return other
}
