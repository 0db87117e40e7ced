package status

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// switchedOff is the remark on a peer that is off on purpose, or about to be.
func switchedOff(peer admin.PeerInfo) admin.Problem {
	p := admin.Problem{ID: admin.PeerID(peer.Name, "off"), Severity: admin.Remark}
	if peer.SwitchedOff() {
		p.What = "peer " + peer.Name + " is switched off on purpose"
		p.Do = "switch it on when it is needed: it rejoins by itself"
		return p
	}
	p.What = "peer " + peer.Name + " may be switched off: it has no vote, and gets no new pods"
	if peer.Role == admin.Leader || peer.Role == admin.Voter {
		p.Severity, p.Early = admin.Warning, admin.Remark
		p.What = "peer " + peer.Name + " must not be switched off yet: no healthy peer has taken over its vote"
	}
	p.Do = "to use it again: `rookery uncordon " + peer.Name + "`"
	p.Cure = admin.Cure{Action: admin.CureUncordon, Label: "Uncordon"}
	return p
}

// WhileOff returns the problems without the alerts that the user has asked for by leaving only one machine on. Volumes
// that lack a copy become remarks. Of workloads, [Survival] says it in one sentence.
func WhileOff(found []admin.Problem, peers []admin.PeerInfo) (all []admin.Problem) {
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
		if p.LostWith == on[0] && !p.Failover && p.Severity != admin.Critical {
			if strings.HasSuffix(p.ID, "/survival") && nounOf(p.Object) == "application" {
				continue
			}
			p.Severity, p.Cause, p.Do = admin.Remark, "", "it is copied again when "+joined(off, "or")+" is switched on"
		}
		all = append(all, p)
	}
	return all
}

// absence is the word for the peers that do not work.
func absence(peers []admin.PeerInfo) string {
	if slices.ContainsFunc(peers, func(p admin.PeerInfo) bool { return !works(p) && !p.Off }) {
		return "away"
	}
	return "off"
}
