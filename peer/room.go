package peer

import "github.com/rundigitalplatform/rookery/admin/adminapi"

// roomProblems are the disks of this peer that have little room left.
func roomProblems(p *Peer) func() []adminapi.Problem {
	return func() (all []adminapi.Problem) {
		p.agent.RoomFaults(func(id, what, do string) {
			all = append(all, adminapi.OnPeer(p.id.Name(), id, adminapi.Warning, what, do))
		})
		return all
	}
}
