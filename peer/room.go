package peer

import "github.com/rundigitalplatform/rookery/admin/adminapi"

// roomProblems are the disks of this peer that have little room left.
func roomProblems(p *Peer) func() []admin.Problem {
	return func() (all []admin.Problem) {
		p.agent.RoomFaults(func(id, what, do string) {
			all = append(all, admin.OnPeer(p.id.Name(), id, admin.Warning, what, do))
		})
		return all
	}
}
