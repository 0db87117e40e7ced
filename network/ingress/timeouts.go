package ingress

import (
	"context"
	"errors"
	"time"
)

// timeouts end an exchange that takes too long. Their context and timers are made only when somebody asks: most exchanges are
// over before, and would spend a tenth of their time on them. The zero value is none. It is for the handler's goroutine.
type timeouts struct {
	first time.Duration // from the last byte of the request to the first of the response; 0: none
	whole time.Duration // until the response has ended; 0: none
	since time.Time

	ctx                    context.Context // nil: not started
	cancel                 context.CancelCauseFunc
	firstTimer, wholeTimer *time.Timer // nil: none
}

// start returns a context that ends with parent, which is the same at each call, or when the time is over.
func (t *timeouts) start(parent context.Context) context.Context {
	if t.ctx != nil {
		return t.ctx
	}
	if t.first == 0 && t.whole == 0 {
		return parent
	}
	ctx, cancel := context.WithCancelCause(parent)
	after := func(d time.Duration) *time.Timer {
		if d == 0 {
			return nil
		}
		return time.AfterFunc(d-time.Since(t.since), func() { cancel(errTimeout) })
	}
	t.ctx, t.cancel, t.firstTimer, t.wholeTimer = ctx, cancel, after(t.first), after(t.whole)
	return ctx
}

// answered notes that the response begins.
func (t *timeouts) answered() {
	if t.first = 0; t.firstTimer != nil {
		t.firstTimer.Stop()
	}
}

// expired tells whether the time is over.
func (t *timeouts) expired() bool { return t.ctx != nil && errors.Is(context.Cause(t.ctx), errTimeout) }

// stop is for the end of the exchange.
func (t *timeouts) stop() {
	if t.answered(); t.wholeTimer != nil {
		t.wholeTimer.Stop()
	}
	if t.cancel != nil {
		t.cancel(nil)
	}
}
