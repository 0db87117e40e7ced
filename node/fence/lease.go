package fence

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/tick"
)

// Config is what a [Lease] needs.
type Config struct {
	// Renew asks the leader, whose answer is that of [Grants.Renew].
	Renew func(ctx context.Context) error
	// Sync brings this peer's state up to date with all that was decided before the call.
	Sync func(ctx context.Context) error
	// Pods are those that need the lease. It must not block.
	Pods func() Pods
	// Changed is told that Held, Guards or Paused may answer otherwise. It must not block.
	Changed func()
	// Machine is where the pods run.
	Machine Machine
	Log     *slog.Logger

	// Owns tells, after Sync, whether a pod of [Pods.Pausable] may go on here. It is required if there are such pods.
	Owns func(ctx context.Context, pod string) (bool, error)
	// Silence is for how long no other peer has been heard; 0 if they cannot replace this one. nil: always 0.
	Silence func() time.Duration
	// Restarts is required for [Lease.Restart].
	Restarts Restarts

	// Folders are the live folders that are mounted directly; known is false after a start. It must not block. nil: none.
	Folders func() (all []Folder, known bool)
	// OwnsFolder tells, after Sync, whether a folder's volume is still this peer's. It is required with Folders.
	OwnsFolder func(context.Context, Folder) (bool, error)
}

// Pods are those of a peer that must not run twice.
type Pods struct {
	Known  bool     // false: not yet after a start, or no longer at the end
	Any    bool     // there are some, running or not
	Groups []string // the control groups of those that run, in any order
	// Pausable are the groups that are paused rather than killed, each with a name of its pod that is not empty.
	Pausable map[string]string
	// LANs has the interfaces that a group has on LANs. They are taken down when the lease ends, and not up again.
	LANs map[string]Interfaces
}

// Lease is a peer's permission to run pods that must not run twice. Its methods may be called concurrently.
type Lease struct {
	cfg  Config
	wake chan struct{}

	mu      sync.Mutex
	until   time.Duration // as Machine.Uptime
	vouched time.Duration // [Order.Vouched] of the daemon before
	guarded []string      // groups that the guard stops
	turn    int           // how often it was had anew
	held    bool          // as it was told last
	wanted  bool          // there are pods that need it
	err     error         // of the last renewal
	order   Order         // as the guard has it; only Run writes it
	pause   pauseState

	unsynced bool            // the last Sync has failed; Run's alone
	outdated map[string]bool // [Folder.Outdated] by name; Run's alone
}

// New returns a lease that nobody holds.
func New(cfg Config) *Lease { return &Lease{cfg: cfg, wake: make(chan struct{}, 1)} }

// Held tells whether the pods may run. turn grows whenever the lease was lost in between: what a peer
// knew before may be out of date.
func (l *Lease) Held() (turn int, held bool) {
	l.mu.Lock()
	turn, until := l.turn, l.until
	l.mu.Unlock()
	return turn, l.cfg.Machine.Uptime() < until
}

// Err is why the last renewal has failed; nil: it has not, or no pod needs one.
func (l *Lease) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Overdue says why a lease that pods need has missed a renewal; nil: it has not. ever tells whether this machine has
// had one since it booted.
func (l *Lease) Overdue() (ever bool, err error) {
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wanted && now > l.until-Time+2*every {
		err = cmp.Or(l.err, errors.New("the renewal hangs"))
	}
	return l.until > 0, err
}

// Expired tells whether pods need the lease, and it has run out or was refused.
func (l *Lease) Expired() bool {
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wanted && now >= l.until && (l.until > 0 || l.err != nil)
}

// Guards tells whether the guard stops a control group when the lease ends.
func (l *Lease) Guards(group string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.guarded, group)
}

// Wanted says that Pods has changed.
func (l *Lease) Wanted() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Run renews the lease while there are pods that need it, until ctx ends. The guard goes on with what it was told last.
func (l *Lease) Run(ctx context.Context) error {
	told := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer func() { cancel(); watching.Wait() }()
	watching.Go(func() { l.watch(ctx, told) })

	last, err := l.cfg.Machine.Order()
	switch {
	case err == nil:
		told <- struct{}{}
	case !errors.Is(err, fs.ErrNotExist):
		l.cfg.Log.Warn("what the daemon before has told the guard is not readable", "err", err)
	}
	l.mu.Lock()
	l.until, l.vouched, l.order = last.Lease, last.Vouched, last // they are this one's
	l.mu.Unlock()
	l.outdated = outdatedIn(last)
	var grace time.Duration // until when pods run that began without a lease; 0: there were none
	if last.Lease == 0 {
		grace = last.Until
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	logged := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		case <-timer.C:
		}
		pods := l.pods()
		pods.Any = pods.Any || len(l.folders()) > 0
		l.mu.Lock()
		if l.wanted = pods.Any; !l.wanted {
			l.err = nil
		}
		l.mu.Unlock()
		if !pods.Any {
			l.dismiss(ctx)
			timer.Reset(tick.Next(every)) // pods that run come to need it when a peer joins, or their claim changes
			continue
		}
		// They run since before an update, or since this peer was alone: the first answer may take a moment.
		if grace == 0 {
			grace = l.cfg.Machine.Uptime() + Time
		}
		guarded, err := l.renew(ctx, pods, grace)
		l.mu.Lock()
		l.err = err
		l.mu.Unlock()
		switch {
		case err == nil:
			logged = ""
		case ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			l.cfg.Log.Warn("the lease for pods that must not run twice is not renewed; they are stopped when it ends", "err", err)
		}
		select {
		case told <- struct{}{}:
		default:
		}
		l.tell(guarded)
		if err == nil {
			l.endRestart(ctx)
		}
		if _, held := l.Held(); err != nil && (held || len(pods.Pausable)+len(l.order.Folders) > 0) {
			timer.Reset(every / 8) // there may be another leader, or another way to it, at any moment
		} else {
			timer.Reset(every)
		}
	}
}

// pods are those for the next order. A paused one stays in it until it is resumed or killed, whatever the agent knows.
func (l *Lease) pods() Pods {
	pods, last := l.cfg.Pods(), l.order
	if !pods.Known {
		return Pods{Any: len(last.Groups) > 0, Groups: last.Groups, Pausable: last.Pausable, LANs: last.LANs}
	}
	groups, pausable := slices.Clone(pods.Groups), map[string]string{}
	maps.Copy(pausable, pods.Pausable)
	for group, pod := range last.Pausable {
		if !slices.Contains(groups, group) && l.lapsed() {
			groups, pausable[group], pods.Any = append(groups, group), pod, true
		}
	}
	slices.Sort(groups)
	return Pods{Known: true, Any: pods.Any, Groups: groups, Pausable: pausable, LANs: pods.LANs}
}

// dismiss ends the guard.
func (l *Lease) dismiss(ctx context.Context) {
	if err := errors.Join(l.release(nil), l.cfg.Machine.Dismiss()); err != nil {
		l.cfg.Log.Warn("the guard of leases goes on with nothing to guard", "err", err)
		return
	}
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	if l.order.Restart {
		l.until = min(l.until, now)
	}
	l.order, l.pause.isolated = Order{}, false
	l.mu.Unlock()
	l.endRestart(ctx)
}

// watch does the guard's work beside it, whenever it was told something, until ctx ends.
func (l *Lease) watch(ctx context.Context, told <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-told:
		}
		ordered, dismissed := context.WithCancel(ctx)
		var listening sync.WaitGroup
		listening.Go(func() { l.pauseWhenIsolated(ordered) })
		if err := Watch(ctx, l.cfg.Machine, l.cfg.Log); err != nil {
			l.cfg.Log.Warn("only the guard watches over the lease", "err", err)
		}
		dismissed()
		listening.Wait()
	}
}

// renew asks for the lease, and tells the guard before anybody can act on it. guarded are the groups that
// the guard knows then. Pods that have never had a lease are stopped after grace.
func (l *Lease) renew(ctx context.Context, pods Pods, grace time.Duration) (guarded []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, renewal)
	defer cancel()
	if err := l.release(pods.Pausable); err != nil {
		return nil, err
	}
	// Also without a new time: there may be other groups.
	o := Order{Lease: l.until, Groups: pods.Groups, Pausable: pods.Pausable, LANs: pods.LANs, Restart: l.order.Restart}
	began := l.cfg.Machine.Uptime()
	if err = l.ask(ctx); err == nil {
		o.Lease, o.Restart = began+Time, false
	} else if o.Restart && l.cfg.Restarts.Started() {
		o.Lease = min(o.Lease, began+Time)
	}
	o.Until, o.Folders = cmp.Or(o.Lease, grace), l.folders()
	if told := l.enforce(o, err == nil); told != nil {
		return nil, errors.Join(err, told)
	}
	return pods.Groups, err
}

// enforce gives the guard an order, and resumes the pods that may run by it. renewed: the leader has just answered.
func (l *Lease) enforce(o Order, renewed bool) error {
	if err := l.cfg.Machine.Tell(o); err != nil {
		return err
	}
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	before, paused := l.order.Pausable, l.paused(now)
	if renewed && now >= l.until {
		l.turn++
	}
	if l.until, l.order = o.Lease, o; renewed {
		l.pause.isolated, l.pause.answered = false, now
	}
	running := !l.paused(now)
	if paused && running {
		l.pause.resumed = time.Now()
	}
	l.mu.Unlock()
	var err error
	for _, group := range slices.Sorted(maps.Keys(before)) {
		if running || o.Pausable[group] == "" { // each time: the guard may have acted late on the order before
			err = errors.Join(err, l.cfg.Machine.Resume(group, o.Until))
		}
	}
	if paused && (running || len(o.Pausable) < len(before)) {
		l.cfg.Log.Info("pods are no longer paused", "renewed", renewed)
		l.cfg.Changed()
	}
	return err
}

// ask has the leader renew the lease. A peer that could not follow the state catches up first: the leader would count
// each renewal that it cannot use, and never replace its pods.
func (l *Lease) ask(ctx context.Context) error {
	sync := func() error {
		err := l.cfg.Sync(ctx)
		if err == nil {
			err = errors.Join(l.killReplaced(ctx), l.findOutdated(ctx))
		}
		l.unsynced = err != nil
		return err
	}
	if l.unsynced {
		if err := sync(); err != nil {
			return err
		}
	}
	if err := l.cfg.Renew(ctx); err != nil {
		return err
	}
	return sync()
}

// tell says if the lease was won or lost, or if the guard has heard of other groups.
func (l *Lease) tell(groups []string) {
	_, now := l.Held()
	l.mu.Lock()
	changed := now != l.held || !slices.Equal(l.guarded, groups)
	l.held, l.guarded = now, groups
	l.mu.Unlock()
	if changed {
		l.cfg.Changed()
	}
}
