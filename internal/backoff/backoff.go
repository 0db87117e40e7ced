// Package backoff computes the delays of capped exponential backoff. They are pure functions without jitter, so that
// state machines can use them as well as retry loops. What is retried, and when that ends, is the caller's business.
package backoff

import (
	"context"
	"time"
)

// Next is the delay that follows last: twice as long, at least first, and at most limit. A last of 0 gives first, so
// the zero value begins a sequence, and assigning 0 resets it.
func Next(last, first, limit time.Duration) time.Duration {
	if last > limit/2 { // doubling could overflow
		return limit
	}
	return min(max(2*last, first), limit)
}

// Delay is first doubled n times, and at most limit: the delay after a failure that n others came before.
// A negative n counts as 0.
func Delay(n int, first, limit time.Duration) time.Duration {
	if n = max(n, 0); first > limit>>n {
		return limit
	}
	return first << n
}

// Sleep blocks for d or until ctx ends, and reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}
