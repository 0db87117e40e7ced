package fence

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// Restarts is this peer's record of a planned restart in the cluster's state.
type Restarts interface {
	// Begin records one. If granted, which long asks for, every leader knows by [Grants.Restarting] to wait longer.
	Begin(ctx context.Context, long bool) (granted bool, err error)
	// Started tells whether this daemon has come so far that its pods need an ordinary lease again.
	Started() bool
	// End removes the record, if there is one.
	End(ctx context.Context) error
}

// Extend renews a lease that is held once more, so that the next daemon has all of [Time] to start. It is called after
// Run has returned. vouch is for how long from now that daemon's [Lease.Vouched] is true. A failure is logged.
func (l *Lease) Extend(ctx context.Context, vouch time.Duration) {
	began := l.cfg.Machine.Uptime()
	l.extend(ctx, Order{Lease: began + Time, Vouched: began + vouch})
}

// Restart is Extend for a daemon that leaves its pods running, and is expected back. If it vouches at all, so that no
// failover can lose what they write, the next one has [RestartTime].
func (l *Lease) Restart(ctx context.Context, vouch time.Duration) {
	began := l.cfg.Machine.Uptime()
	recording, cancel := context.WithTimeout(ctx, renewal)
	defer cancel()
	long, err := l.cfg.Restarts.Begin(recording, vouch > 0 && l.extensible())
	if err != nil {
		l.cfg.Log.Warn("the restart is not recorded, so the other peers take it for a failure", "err", err)
	}
	if err == nil && long {
		l.extend(ctx, Order{Lease: began + RestartTime, Restart: true})
	} else {
		l.extend(ctx, Order{Lease: began + Time, Vouched: began + vouch})
	}
}

func (l *Lease) extensible() bool {
	_, held := l.Held()
	return held && len(l.order.Groups)+len(l.order.Folders) > 0
}

// extend renews the lease, and leaves the guard an order with the times of o.
func (l *Lease) extend(ctx context.Context, o Order) {
	if !l.extensible() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, every) // longer would cost the pods more time than it can win
	defer cancel()
	err := l.ask(ctx)
	for err != nil && backoff.Sleep(ctx, every/20) { // this peer may just have handed its leadership over
		err = l.ask(ctx)
	}
	if err == nil {
		o.Until, o.Groups, o.Pausable, o.LANs, o.Folders = o.Lease, l.order.Groups, l.order.Pausable, l.order.LANs, l.folders()
		err = l.enforce(o, true)
	}
	if err != nil {
		l.cfg.Log.Warn("the lease for pods that must not run twice is not renewed for the next daemon", "err", err)
	}
}

// endRestart is called when the guard has an ordinary order, or none.
func (l *Lease) endRestart(ctx context.Context) {
	if l.cfg.Restarts == nil || !l.cfg.Restarts.Started() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // it must not delay a renewal
	defer cancel()
	if err := l.cfg.Restarts.End(ctx); err != nil {
		l.cfg.Log.Debug("the end of the restart is recorded later", "err", err)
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
