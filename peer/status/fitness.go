package status

import (
	"cmp"
	"fmt"

	"github.com/rundigitalplatform/rookery/internal/fitness"
	"github.com/rundigitalplatform/rookery/peer/admin"
)

// unfit is the problem of a peer that has a fault, or had one when it was last heard.
func (f Facts) unfit(peer admin.PeerInfo) admin.Problem {
	ports := fmt.Sprintf("look at its load, and at what may block %d/tcp between it and the other peers", f.Ports.API)
	cure := map[fitness.Ability]string{
		fitness.Disk: "see `dmesg` and `df -h` there; free some space, or repair the disk and reboot; " +
			"if it has to be replaced: `rookery peers remove " + peer.Name + "`",
		fitness.Containers: "there: `systemctl restart podman.socket podman.service`, and see the log of rookery",
		fitness.Network:    "run `rookery check` and `rookery net check` there",
		fitness.State:      ports, fitness.Lease: ports,
	}
	p := admin.Problem{
		ID: admin.PeerID(peer.Name, admin.Unfit), Severity: admin.Critical, Patience: electionTime,
		What: fmt.Sprintf("peer %s cannot do its work: %s. ", peer.Name, peer.Fault.Cause),
		Do:   cmp.Or(cure[peer.Fault.Ability], "see the log of rookery there"),
	}
	switch peer.Fitness {
	case fitness.Unfit:
		p.What += "Other peers take its pods, volumes and addresses"
	case fitness.Spared:
		p.What += "It keeps its pods, because the rest of the site would do no better"
	case fitness.Recovering:
		p.What = fmt.Sprintf("peer %s works again (before, %s), and gets no new pods yet", peer.Name, peer.Fault.Cause)
		p.Severity, p.Do = admin.Warning, "nothing: it takes pods when it has been steady for 30 s"
	default:
		p.What += "Since then it has stopped answering"
	}
	return p
}

// works tells whether a peer lives and can do its work.
func works(peer admin.PeerInfo) bool {
	return peer.State == admin.Alive && (peer.Fault.Ability == "" || peer.Fault.Over)
}
