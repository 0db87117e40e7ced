package follow

import (
	"context"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// Config is how a [Loop] works.
type Config struct {
	// Apply makes things as they should be now. urgent: because of Urgent.
	Apply func(ctx context.Context, urgent bool) error
	// Urgent gets a value when something has changed that may not wait. nil or closed: nothing does.
	Urgent <-chan struct{}
	// Settle is the time that a burst of changes has to come together.
	Settle time.Duration
	// RetryMin is the pause after Apply has failed, and doubles up to RetryMax while it fails.
	RetryMin, RetryMax time.Duration
	// Failed is told of each failure, and when Apply is tried again. May be nil.
	Failed func(err error, pause time.Duration)
}

// Loop calls Apply when something has changed, never twice at a time. Make it with [NewLoop].
// All methods but Run may be called concurrently, before Run too, and do not block.
type Loop struct {
	cfg  Config
	wake chan struct{} // due is earlier than it was

	mu      sync.Mutex
	due     time.Time     // of the next call; zero: nothing has changed
	last    time.Time     // when the last one ended
	running bool          // Apply runs
	missed  bool          // something has changed meanwhile
	pace    time.Duration // the shortest of what has
	err     error         // of the last call
}

// NewLoop returns a loop that does nothing until [Loop.Run].
func NewLoop(cfg Config) *Loop { return &Loop{cfg: cfg, wake: make(chan struct{}, 1)} }

// Changed says that something has changed. It is applied once things have settled, and pace
// after the last time: a change that can wait has a longer one.
func (l *Loop) Changed(pace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running {
		if !l.missed || pace < l.pace {
			l.missed, l.pace = true, pace
		}
		return
	}
	at := time.Now().Add(l.cfg.Settle)
	if paced := l.last.Add(pace); paced.After(at) {
		at = paced
	}
	l.by(at)
}

// Within has Apply called d from now at the latest; 0: at once.
func (l *Loop) Within(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.by(time.Now().Add(d))
}

// by is called with mu.
func (l *Loop) by(at time.Time) {
	if !l.due.IsZero() && !at.Before(l.due) {
		return
	}
	l.due = at
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Run blocks until ctx ends. It may be called again then.
func (l *Loop) Run(ctx context.Context) {
	urgent, retry := l.cfg.Urgent, l.cfg.RetryMin
	for {
		now, ok := false, true
		select {
		case <-ctx.Done():
			return
		case _, ok = <-urgent:
			now = ok
		case <-l.wake:
		case <-l.timer():
		}
		if !ok {
			urgent = nil
		}
		if !l.begin(now) {
			continue
		}
		err := l.cfg.Apply(ctx, now)
		l.end(err)
		if err == nil {
			retry = l.cfg.RetryMin
			continue
		}
		if ctx.Err() != nil {
			return
		}
		if l.cfg.Failed != nil {
			l.cfg.Failed(err, retry)
		}
		l.Within(retry)
		retry = backoff.Next(retry, l.cfg.RetryMin, l.cfg.RetryMax)
	}
}

// timer ends when something is due.
func (l *Loop) timer() <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.due.IsZero() {
		return nil
	}
	return time.After(time.Until(l.due))
}

// begin tells whether Apply is to be called, and notes that it is.
func (l *Loop) begin(now bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !now && (l.due.IsZero() || time.Now().Before(l.due)) {
		return false
	}
	l.due, l.running = time.Time{}, true
	return true
}

// Err is what Apply returned last; nil before the first time.
func (l *Loop) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *Loop) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last, l.running, l.err = time.Now(), false, err
	if l.missed {
		l.missed = false
		l.by(l.last.Add(max(l.cfg.Settle, l.pace)))
	}
}
