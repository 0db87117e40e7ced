package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// restTimeout is HeartbeatTimeout and ElectionTimeout while the leader is there. It is what is left to those who
	// cannot be told by anybody else that the leader is gone.
	restTimeout = 2 * time.Second
	// quietTimeout is the same for a leader that misses nobody. It sends each follower a heartbeat after every tenth to fifth of
	// its timeout, for ever, which is what it spends most on when it is idle.
	quietTimeout = 4 * time.Second
)

// turn keeps those who miss the leader from voting for themselves all at once. It is
// longer than an election, and than gossip takes from one to the other.
const turn = 250 * time.Millisecond

// runPace lengthens Raft's timeouts while Config.Alive vouches for the leader, and
// shortens them to the configured ones as soon as it does not: the death of a leader is
// then met sooner than heartbeats would tell of it. Who still hears the leader does not
// take anybody's word for its death. A peer that abstains has none. It returns when ctx ends.
func (r *Replicated) runPace(ctx context.Context, rf *raft.Raft) {
	var changes <-chan struct{}
	if r.cfg.Subscribe != nil {
		changes = r.cfg.Subscribe()
	}
	if voters, nonvoters := r.servers(); slices.Equal(voters, []string{r.cfg.Name}) && len(nonvoters) == 0 && !r.abstains() {
		r.standNow(rf) // there is nobody to hear from
	}
	resting := false
	var missed time.Time // since when the leader is not vouched for
	for {
		changed := r.changed.wait()
		leader := r.Leader()
		rest := changes != nil && leader != "" && (leader == r.cfg.Name || r.cfg.Alive(leader))
		if rest || leader == "" {
			missed = time.Time{}
		} else if missed.IsZero() {
			missed = time.Now()
		}
		var due <-chan time.Time
		switch {
		case r.abstains():
			r.setTimeouts(rf, never, never)
			due = time.After(turn) // nothing tells of a snapshot
		case rf.ReloadableConfig().HeartbeatTimeout == never:
			resting = r.setTimeouts(rf, restTimeout, restTimeout)
			due = time.After(turn)
		case rest && leader == r.cfg.Name && r.missesNobody():
			resting = r.setTimeouts(rf, quietTimeout, quietTimeout)
		case rest:
			resting = r.setTimeouts(rf, restTimeout, restTimeout)
		case resting:
			if wait := r.hurryIn(rf, leader, missed); wait > 0 {
				due = time.After(wait)
				break
			}
			resting = !r.setTimeouts(rf, r.cfg.HeartbeatTimeout, r.cfg.ElectionTimeout)
		}
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-changed:
		case <-due:
		}
	}
}

// missesNobody tells whether all servers live. If not, the lease may hang on a single line, and who comes back should soon
// hear of the leader: Raft tries again after half a timeout.
func (r *Replicated) missesNobody() bool {
	voters, nonvoters := r.servers()
	return len(r.missing(append(voters, nonvoters...))) == 0
}

// standNow has a peer that has heard of no leader stand for election. Raft looks at once when its timeout becomes shorter.
func (r *Replicated) standNow(rf *raft.Raft) {
	r.setTimeouts(rf, 2*r.cfg.HeartbeatTimeout, 2*r.cfg.ElectionTimeout)
	r.setTimeouts(rf, r.cfg.HeartbeatTimeout, r.cfg.ElectionTimeout)
}

// hurryIn is how long to wait until Raft looks for another leader. Who looks has forgotten
// the old one, and is refused by those who have not, so the last of a majority is elected: those that had better not lead are first.
func (r *Replicated) hurryIn(rf *raft.Raft, leader string, missed time.Time) time.Duration {
	if leader == "" || r.cfg.Subscribe == nil {
		return 0
	}
	voters, _ := r.servers()
	living := slices.DeleteFunc(voters, func(v string) bool { return v != r.cfg.Name && (v == leader || !r.cfg.Alive(v)) })
	slices.SortStableFunc(living, func(a, b string) int {
		switch yields := r.yields(a); {
		case yields == r.yields(b):
			return 0
		case yields:
			return -1
		}
		return 1
	})
	mine := missed.Add(turn * time.Duration(max(0, slices.Index(living, r.cfg.Name))))
	return max(time.Until(mine), r.cfg.HeartbeatTimeout-time.Since(rf.LastContact()))
}

// yields tells whether a peer leads only if no other can.
func (r *Replicated) yields(peer string) bool { return r.cfg.Witness(peer) || r.cfg.Full(peer) }

// setTimeouts tells whether Raft took them.
func (r *Replicated) setTimeouts(rf *raft.Raft, heartbeat, election time.Duration) bool {
	c := rf.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, election
	if err := rf.ReloadConfig(c); err != nil {
		r.cfg.Logger.Error("could not change Raft's timeouts", "err", err)
		return false
	}
	return true
}
