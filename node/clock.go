package node

import (
	"context"
	"time"
)

// clockJump is from when on a clock that was set is news: less is a time server's step.
const clockJump = 10 * time.Second

// watchClock tells what waits for a time of day that it has changed: tokens, whose end is
// one, are renewed. All else counts by a clock that is not set.
func (a *Agent) watchClock(ctx context.Context) {
	before := time.Now()
	err := a.cfg.System.WatchClock(ctx, func() {
		now := time.Now()
		jump := now.Round(0).Sub(before.Round(0)) - now.Sub(before)
		before = now
		if jump.Abs() < clockJump {
			return
		}
		a.log.Info("the clock was set: tokens are renewed", "by", jump.Round(time.Second))
		a.RenewTokens()
	})
	if err != nil {
		a.log.Warn("watch the clock", "err", err)
	}
}

// RenewTokens gives every pod new service account tokens. It returns before they are there.
func (a *Agent) RenewTokens() {
	a.mounts.ForgetTokens()
	for _, w := range a.allWorkers() {
		w.send(func(s *podState) {
			if s.files.renew != nil {
				s.refresh()
			}
		})
	}
}
