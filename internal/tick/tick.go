// Package tick has periodic work share the moments at which it wakes the daemon. At rest, a wake-up costs more than
// most of that work.
package tick

import "time"

// Next is the pause of a loop with this period: from half of it to all of it. From the second pause on it ends at a
// multiple of the period, and so with those of other loops.
func Next(period time.Duration) time.Duration {
	return max(period-time.Duration(time.Now().UnixNano()).Abs()%period, period/2)
}
