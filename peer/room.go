package peer

import "github.com/rundigitalplatform/rookery/api/adminwire"

// roomProblems are the disks of this peer that have little room left.
func roomProblems(p *Peer) func() []adminwire.Problem {
	return func() (all []adminwire.Problem) {
		p.agent.RoomFaults(func(id, what, do string) {
			all = append(all, adminwire.OnPeer(p.id.Name(), id, adminwire.Warning, what, do))
		})
		return all
	}
}
