package blackout

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// meetTime is how long gossip takes to meet the peers that run.
	meetTime = 2 * time.Second
	// catchUpTime outlasts a leader's longest pause between two tries to reach a peer.
	catchUpTime = 15 * time.Second
	catchUpPoll = 50 * time.Millisecond
)

// AwaitState blocks after a boot until this peer has the changes that it has missed, so that it starts no pod which has
// been replaced meanwhile. It gives up early without a quorum, since an island starts its pods.
func (t *Tracker) AwaitState(ctx context.Context) {
	for began := time.Now(); t.outage.Load() && time.Since(began) < catchUpTime; {
		raft := t.cfg.Raft()
		if time.Since(began) >= meetTime && 2*len(raft.Missing) >= len(raft.Voters) || !backoff.Sleep(ctx, catchUpPoll) {
			return
		}
	}
}
