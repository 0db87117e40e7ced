package roster

import (
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/liveness"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

// Info joins what the records, gossip and Raft know.
func (ro *Roster) Info() []adminapi.PeerInfo {
	records, err := ro.cfg.Records.Peers()
	if err != nil {
		ro.cfg.Log.Error("peer records are not readable", "err", err)
	}
	raft, site := ro.cfg.Raft.Status(), ro.faults()
	all := make([]adminapi.PeerInfo, 0, len(records))
	for _, r := range records {
		info := adminapi.PeerInfo{
			Name: r.Name, Address: r.Address.String(), State: adminapi.Joining, Role: adminapi.NoRole,
			Version: r.Version, Joined: r.Joined, Self: r.Name == ro.cfg.Self, Witness: r.Witness,
			Off: r.Power.Off(),
		}
		info.Hidden, _ = ro.cfg.Port.Hidden(r.Name)
		if r.OtherAddress.IsValid() {
			info.Other = r.OtherAddress.String()
		}
		for _, share := range ro.cfg.Settings.PeerCIDRs(r.PodCIDR) {
			if r.Witness {
				break // nobody uses it
			}
			info.PodCIDRs = append(info.PodCIDRs, share.String())
		}
		if m, ok := ro.cfg.Gossip.Member(r.Name); ok {
			info.Restarting = ro.restarting(m)
			for _, c := range m.Claims {
				if c.Held && m.State.Up() {
					info.Holds = append(info.Holds, c.Address.String())
				}
			}
			if m.Self || m.State.Up() {
				info.RoundTrip, info.DiskFull = m.RTT, m.Full
			}
			if info.Fitness = fitness.Judge(site, r.Name); !m.Fault.Over || info.Fitness != fitness.Fit {
				info.Fault = m.Fault
			}
			if m.State == cluster.StateSuspect && ro.cfg.Meeting(m.Name).Relay != "" {
				m.State = cluster.StateAlive // it is the link that answers badly
			}
			if info.State = stateOf(m.State, time.Since(r.Joined),
				time.Since(ro.cfg.Started)); m.State != cluster.StateUnknown {
				info.Version = m.Version
			}
			if m.Address.IsValid() {
				info.Address = m.Address.String()
			}
		}
		if info.Self {
			info.State, info.Version = adminapi.Alive, ro.cfg.Version
		}
		info.Outdated = cluster.CheckVersion(r.Name, info.Version) != nil
		switch {
		case r.Name == raft.Leader:
			info.Role = adminapi.Leader
		case slices.Contains(raft.Voters, r.Name):
			info.Role = adminapi.Voter
		case slices.Contains(raft.Nonvoters, r.Name):
			info.Role = adminapi.Replica
		}
		all = append(all, info)
	}
	return all
}

// stateOf is what status says of a peer. One that gossip has not met yet does not answer, unless it has just joined, or
// this daemon has just started.
func stateOf(state cluster.State, joined, started time.Duration) string {
	switch {
	case state != cluster.StateUnknown:
		return state.String()
	case joined < adminapi.JoinTime || started < liveness.Unheard:
		return adminapi.Joining
	default:
		return adminapi.Dead
	}
}

// Others are the peers that live, and how they and this one reach each other.
func (ro *Roster) Others(silent []string) map[string]status.Other {
	all := map[string]status.Other{}
	for _, m := range ro.cfg.Gossip.Snapshot() {
		if !m.Self && m.State.Up() {
			meeting := ro.cfg.Meeting(m.Name)
			all[m.Name] = status.Other{
				Unmet: ro.unmet(m), Silent: slices.Contains(silent, m.Name), Undialled: meeting.Undialled, Ahead: meeting.Ahead,
				Timed: meeting.Timed, Behind: ro.Behind(m), Relay: meeting.Relay,
			}
		}
	}
	return all
}

// Behind is how many log entries another peer lacked of this one's when gossip asked it last; 0 if it does not say.
func (ro *Roster) Behind(m cluster.Member) uint64 {
	if own := ro.cfg.Raft.Progress(); m.Index > 0 && m.Index < own && ro.cfg.Meeting(m.Name).Relay == "" {
		return own - m.Index
	}
	return 0
}

// unmet says why neither this peer nor the other one can dial the other; nil if one can, or
// that one does not live.
func (ro *Roster) unmet(m cluster.Member) error {
	if m.Self || !m.State.Up() || ro.cfg.Port.Linked(m.Name) {
		return nil
	}
	return ro.cfg.Meeting(m.Name).Err
}
