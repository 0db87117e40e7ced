package lobby

import (
	"maps"
	"net/netip"
	"time"
)

// bytesPerSecond may one address send in the long run. A byte of a header or of gossip is copied several times, and collecting
// that garbage stalls all goroutines: a slow peer that reads a full lobby each second drops out of gossip.
const bytesPerSecond = 512 << 10

// pace is a leaky bucket for each address, kept as the time when it is empty.
type pace map[netip.Addr]time.Time

func drainTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / bytesPerSecond }

// add puts bytes into a bucket of that size, unless they do not fit.
func (p pace) add(from netip.Addr, bytes, size int) (fit bool) {
	now := time.Now()
	empty := p[from]
	if empty.Before(now) {
		maps.DeleteFunc(p, func(_ netip.Addr, empty time.Time) bool { return empty.Before(now) })
		empty = now
	}
	if empty = empty.Add(drainTime(bytes)); empty.Sub(now) > drainTime(size) {
		return false
	}
	p[from] = empty
	return true
}

// refund takes bytes out again.
func (p pace) refund(from netip.Addr, bytes int) {
	if empty, ok := p[from]; ok {
		p[from] = empty.Add(-drainTime(bytes))
	}
}
