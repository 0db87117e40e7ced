package status

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// switchedOff is the remark on a peer that is off on purpose, or about to be.
func switchedOff(peer adminapi.PeerInfo) adminwire.Problem {
	p := adminwire.Problem{ID: adminwire.PeerID(peer.Name, "off"), Severity: adminwire.Remark}
	if peer.SwitchedOff() {
		p.What = "peer " + peer.Name + " is switched off on purpose"
		p.Do = "switch it on when it is needed: it rejoins by itself"
		return p
	}
	p.What = "peer " + peer.Name + " may be switched off: it has no vote, and gets no new pods"
	if peer.Role == adminapi.Leader || peer.Role == adminapi.Voter {
		p.Severity, p.Early = adminwire.Warning, adminwire.Remark
		p.What = "peer " + peer.Name + " must not be switched off yet: no healthy peer has taken over its vote"
	}
	p.Do = "to use it again: `rookery uncordon " + peer.Name + "`"
	p.Cure = adminwire.Cure{Action: adminwire.CureUncordon, Label: "Uncordon"}
	return p
}

// WhileOff returns the problems without the alerts that the user has asked for by leaving only one machine on. Volumes
// that lack a copy become remarks. Of workloads, [Survival] says it in one sentence.
func WhileOff(found []adminwire.Problem, peers []adminapi.PeerInfo) (all []adminwire.Problem) {
	var on, off []string
	for _, peer := range peers {
		if peer.Off {
			off = append(off, peer.Name)
		} else if !peer.Witness {
			on = append(on, peer.Name)
		}
	}
	if len(on) != 1 || len(off) == 0 {
		return found
	}
	for _, p := range found {
		if p.LostWith == on[0] && !p.Failover && p.Severity != adminwire.Critical {
			if strings.HasSuffix(p.ID, "/survival") && nounOf(p.Object) == "application" {
				continue
			}
			p.Severity, p.Cause, p.Do = adminwire.Remark, "", "it is copied again when "+joined(off, "or")+" is switched on"
		}
		all = append(all, p)
	}
	return all
}

// absence is the word for the peers that do not work.
func absence(peers []adminapi.PeerInfo) string {
	if slices.ContainsFunc(peers, func(p adminapi.PeerInfo) bool { return !works(p) && !p.Off }) {
		return "away"
	}
	return "off"
}
