package copies

import (
	"testing"
	"time"
)

func TestPause(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		why       string
		limit     int64
		transfers int
		free      time.Duration // from now
		took      time.Duration
		first     bool
		want      time.Duration
	}{
		{"half of the time", 0, 1, 0, 10 * time.Millisecond, false, 10 * time.Millisecond},
		{"half of the time for both", 0, 2, 0, 10 * time.Millisecond, false, 30 * time.Millisecond},
		{"what has just changed", 0, 2, 0, 10 * time.Millisecond, true, 0},
		{"a slow disk", 0, 3, 0, 20 * time.Second, false, longestPause},
		{"faster than the limit", stride, 1, -time.Hour, 100 * time.Millisecond, true, 900 * time.Millisecond},
		{"slower than the limit", stride, 1, -time.Hour, 2 * time.Second, true, 0},
		{"slower than the limit, for others", stride, 1, -time.Hour, 2 * time.Second, false, 2 * time.Second},
		{"others have used the limit", stride, 2, 3 * time.Second, 100 * time.Millisecond, true, 4 * time.Second},
	} {
		l := &line{limit: tt.limit, transfers: tt.transfers, free: now.Add(tt.free)}
		if got := l.pause(now, stride, tt.took, tt.first); got.Round(time.Millisecond) != tt.want {
			t.Errorf("%s: %s, want %s", tt.why, got, tt.want)
		}
	}
	l := &line{limit: 1, transfers: 1, free: now.Add(time.Hour)}
	if got := l.pause(now, 0, time.Second, false); got != time.Second {
		t.Errorf("what is read and not sent waits for the limit: %s", got)
	}
}
