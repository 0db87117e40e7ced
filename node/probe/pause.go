package probe

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// catchUp is how long after a pause a container is not probed: its timers and its clients all come at once.
const catchUp = 2 * time.Second

// unpaused runs a probe once the container is not paused, and again if it has failed across a pause.
func (s *Set) unpaused(ctx context.Context, probe func(context.Context) (bool, string, error)) (bool, string, error) {
	if s.cfg.Paused == nil {
		return probe(ctx)
	}
	for {
		if began := time.Now(); !s.cfg.Paused(began.Add(-catchUp)) {
			if ok, message, err := probe(ctx); ok || !s.cfg.Paused(began) {
				return ok, message, err
			}
		}
		if !backoff.Sleep(ctx, catchUp/4) {
			return false, "", ctx.Err()
		}
	}
}
