package fence

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/backoff"
)

// Extend renews a lease that is held once more, so that the next daemon has all of [Time] to start. It is called after
// Run has returned. vouch is for how long from now that daemon's [Lease.Vouched] is true. A failure is logged.
func (l *Lease) Extend(ctx context.Context, vouch time.Duration) {
	l.mu.Lock()
	wanted, groups := l.wanted, l.guarded
	l.mu.Unlock()
	if _, held := l.Held(); !held || !wanted || len(groups) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, every) // longer would cost the pods more time than it can win
	defer cancel()
	began := l.cfg.Machine.Uptime()
	err := l.ask(ctx)
	for err != nil && backoff.Sleep(ctx, every/20) { // this peer may just have handed its leadership over
		err = l.ask(ctx)
	}
	if err == nil {
		err = l.cfg.Machine.Tell(Order{Until: began + Time, Lease: began + Time, Groups: groups, Vouched: began + vouch})
	}
	if err != nil {
		l.cfg.Log.Warn("the lease for pods that must not run twice is not renewed for the next daemon", "err", err)
	}
}

// Vouched tells whether the daemon before has made sure that this peer may ask for its lease now. Checking that anew
// would have to wait for most of the start.
func (l *Lease) Vouched() bool {
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	defer l.mu.Unlock()
	return now < l.vouched
}
