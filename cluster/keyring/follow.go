package keyring

import (
	"context"
	"log/slog"
	"time"
)

// linger is for how long a peer keeps a key that has retired: what it has on disk of the cluster's state may be a moment
// older than what it knows, and it may have to start with that alone.
const linger = 10 * time.Minute

// Follower does on each peer what [Record] says.
type Follower struct {
	Ring *Ring
	// Changed wakes when the record may be another one, and at first.
	Changed <-chan struct{}
	// Fetch adds the keys of another peer to Ring.
	Fetch func(context.Context) error
	Log   *slog.Logger
}

// Run blocks until ctx ends.
func (f *Follower) Run(ctx context.Context) error {
	var retired time.Time // since when there is a key to be dropped; zero: there is none
	for {
		next, err := f.step(ctx, &retired)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			f.Log.Warn("the keys of Secrets are not as wanted on this peer, trying again", "err", err, "in", again)
			next = again
		}
		var timer <-chan time.Time
		if next > 0 {
			timer = time.After(next)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-f.Changed:
		case <-timer:
		}
	}
}

// step returns when there is more to do; 0: at the next change.
func (f *Follower) step(ctx context.Context, retired *time.Time) (next time.Duration, err error) {
	if f.Ring.Missing() != "" {
		if err := f.Fetch(ctx); err != nil {
			return 0, err
		}
	}
	rec := f.Ring.record()
	old := false
	for _, name := range rec.Retired {
		old = old || has(f.Ring.Keys(), name)
	}
	switch {
	case !old:
		*retired = time.Time{}
		return 0, nil
	case retired.IsZero():
		*retired = time.Now()
	}
	if left := linger - time.Since(*retired); left > 0 {
		return left, nil
	}
	return 0, f.Ring.drop(rec.Retired)
}
