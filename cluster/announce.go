package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Announce keeps this peer's own record as self says, writing only when
// something differs: after DHCP gave another address, or an upgrade another version, or a boot. It looks when
// wake fires and, while the store refuses, again with backoff; each second without a quorum. It blocks until
// ctx ends, or returns [ErrRemoved] or [ErrNameTaken], which only a human can cure.
func (r *Registry) Announce(ctx context.Context, self func() Peer, wake <-chan struct{}, log *slog.Logger) error {
	var pause time.Duration
	for {
		retry := (<-chan time.Time)(nil)
		switch err := r.announce(ctx, self()); {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrRemoved), errors.Is(err, ErrNameTaken):
			return err
		case pause > 0 && errors.As(err, new(*raftstore.NoQuorumError)):
			retry = time.After(time.Second) // nothing wakes it at an election, and a new boot has to be known soon
		case err != nil:
			pause = backoff.Next(pause, time.Second, 30*time.Second)
			log.Warn("peer record is not up to date", "err", err, "retry", pause)
			retry = time.After(pause)
		default:
			pause = 0
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		case <-retry:
		}
	}
}

// announce asks the store's leader only if the local state differs: gossip wakes often.
func (r *Registry) announce(ctx context.Context, self Peer) error {
	if old, err := r.Peer(self.Name); err == nil {
		if old.Removing {
			return nil // until it is gone this peer still votes, and may be needed for that
		}
		if self.inherit(old) == old {
			return nil
		}
	}
	_, err := r.Register(ctx, self)
	return err
}
