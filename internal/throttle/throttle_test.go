package throttle

import (
	"strconv"
	"testing"
	"time"
)

func TestLimit(t *testing.T) {
	var l Limit
	t0 := time.Unix(1e9, 0)
	for range Burst {
		l.Failed("worst", t0)
	}
	if l.Allow("worst", t0) || !l.Allow("worst", t0.Add(Refill)) || !l.Allow("another", t0) {
		t.Error("the limit does not hold, does not end, or holds for all")
	}
	for i := range 3 * tracked {
		l.Failed(strconv.Itoa(i), t0)
	}
	if len(l.fails) > tracked || l.Allow("worst", t0) {
		t.Errorf("%d senders are tracked; the worst is allowed: %v", len(l.fails), l.Allow("worst", t0))
	}
}
