package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// suspectAfter is a silence in which about five packets of gossip are missed.
	suspectAfter = time.Second
	// confirmFor is how long it has to last beyond that. A daemon that was starved of CPU reads its packets meanwhile.
	confirmFor = 600 * time.Millisecond
)

// pauseState is what a [Lease] knows of pauses beside its order.
type pauseState struct {
	isolated bool          // pods are paused before the lease ends
	answered time.Duration // when the leader last renewed the lease, as Machine.Uptime
	resumed  time.Time     // when the last pause ended
}

// paused tells whether there are paused pods. Called with mu.
func (l *Lease) paused(now time.Duration) bool {
	return len(l.order.Pausable) > 0 && (l.pause.isolated || now >= l.order.Until)
}

// Paused tells whether a pod of [Pods.Pausable] is paused, or has been after a time.
func (l *Lease) Paused(pod string, since time.Time) bool {
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	defer l.mu.Unlock()
	return (l.paused(now) || l.pause.resumed.After(since)) && slices.Contains(slices.Collect(maps.Values(l.order.Pausable)), pod)
}

// Freezes tells whether the freezer with this path is that of a paused pod, which nobody else may thaw. It also answers
// before Run.
func (l *Lease) Freezes(path string) bool {
	o, _ := l.cfg.Machine.Order() // without an order nothing is paused
	now := l.cfg.Machine.Uptime()
	l.mu.Lock()
	paused := l.pause.isolated || now >= o.Until
	l.mu.Unlock()
	return paused && slices.ContainsFunc(o.Groups, func(group string) bool {
		return o.Pausable[group] != "" && freezerOf(group).path == path
	})
}

// lapsed tells whether the order has expired, so that the leader may have replaced its pods.
func (l *Lease) lapsed() bool { return l.cfg.Machine.Uptime() >= l.order.Until }

// killReplaced leaves of a lapsed order only the pods that are still this peer's. It comes before the order is extended,
// so every pod of an order that has not expired may run.
func (l *Lease) killReplaced(ctx context.Context) error {
	if !l.lapsed() {
		return nil
	}
	for _, group := range l.order.Groups {
		if pod := l.order.Pausable[group]; pod != "" {
			if owns, err := l.cfg.Owns(ctx, pod); err != nil {
				return fmt.Errorf("confirm that pod %s is still this peer's: %w", pod, err)
			} else if owns {
				continue
			}
			l.cfg.Log.Warn("a paused pod has been replaced, and is killed", "pod", pod)
		}
		if _, err := l.cfg.Machine.Kill(group); err != nil {
			return fmt.Errorf("kill a pod that may run elsewhere: %w", err)
		}
	}
	return nil
}

// release ends the pause of the pods that are not to be kept, such as those that have to end: they run while the lease
// lasts, and are killed after it.
func (l *Lease) release(keep map[string]string) error {
	o := l.order
	o.Pausable = maps.Clone(o.Pausable)
	maps.DeleteFunc(o.Pausable, func(group, _ string) bool { return keep[group] == "" })
	if len(o.Pausable) == len(l.order.Pausable) {
		return nil
	}
	if err := l.enforce(o, false); err != nil || !l.lapsed() {
		return err
	}
	return stop(l.cfg.Machine, o)
}

// pauseWhenIsolated pauses the pods when nobody is heard, until ctx ends. Safety does not rest on it: it keeps them from
// acknowledging writes that a failover would lose. The next renewal resumes them.
func (l *Lease) pauseWhenIsolated(ctx context.Context) {
	for l.cfg.Silence != nil && ctx.Err() == nil {
		if silence := l.silence(); silence < suspectAfter {
			backoff.Sleep(ctx, suspectAfter-silence)
			continue
		}
		l.Wanted() // the leader may answer although gossip does not
		if backoff.Sleep(ctx, confirmFor) && l.silence() >= suspectAfter+confirmFor {
			l.keepPaused(ctx)
		}
	}
}

func (l *Lease) silence() time.Duration {
	now, gossip := l.cfg.Machine.Uptime(), l.cfg.Silence()
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(gossip, now-l.pause.answered)
}

// keepPaused pauses the pods until the lease is renewed.
func (l *Lease) keepPaused(ctx context.Context) {
	defer l.Wanted()       // the last Pause may have crossed that renewal
	var told time.Duration // the order for which the guard knows of this
	for first := true; first || backoff.Sleep(ctx, stopAgain); first = false {
		l.mu.Lock()
		l.pause.isolated = l.pause.isolated || first
		isolated, o := l.pause.isolated, l.order
		l.mu.Unlock()
		if !isolated {
			return
		}
		var err error
		for _, group := range slices.Sorted(maps.Keys(o.Pausable)) {
			err = errors.Join(err, l.cfg.Machine.Pause(group))
		}
		err = errors.Join(err, undoLatePause(l.cfg.Machine, o))
		if guard, is := l.cfg.Machine.(Isolator); is && len(o.Folders) > 0 && told != o.Until {
			told = o.Until
			if err := guard.Isolate(o.Until); err != nil {
				l.cfg.Log.Warn("live folders take writes until the lease ends", "err", err)
			}
		}
		if first && len(o.Pausable) > 0 {
			l.cfg.Log.Warn("no other peer is heard: pods that must not run twice are paused", "pods", len(o.Pausable), "err", err)
			l.cfg.Changed()
		}
	}
}
