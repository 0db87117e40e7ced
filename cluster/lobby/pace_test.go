package lobby

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// One connection after the other never fills the lobby.
func TestPace(t *testing.T) {
	const room, seconds = 2 << 20, 60
	for name, tt := range map[string]struct {
		bytes          int64
		every          time.Duration
		known, limited bool
	}{
		"huge headers":                  {bytes: 1 << 20, every: 10 * time.Millisecond, limited: true},
		"a user's uploads":              {bytes: 1 << 20, every: 100 * time.Millisecond, known: true},
		"health checks":                 {bytes: greeting, every: 10 * time.Millisecond},
		"the state of a thousand peers": {bytes: 400_000, every: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New(room)
				send := func(from string) int64 {
					conn := l.Enter(&endless{from: from})
					if conn == nil {
						return 0
					}
					defer conn.Close()
					n, _ := io.CopyN(io.Discard, conn, tt.bytes)
					Admit(conn, func() bool { return tt.known })
					return n
				}
				var sent, read int64
				for began := time.Now(); time.Since(began) < seconds*time.Second; time.Sleep(tt.every) {
					sent, read = sent+tt.bytes, read+send("10.0.0.1")
				}
				if tt.limited && read > room+seconds*(bytesPerSecond+2*greeting) || !tt.limited && read != sent {
					t.Errorf("%d of %d bytes were read", read, sent)
				}
				if send("10.0.0.2") != tt.bytes {
					t.Error("another address is cut off")
				}
				time.Sleep(drainTime(room) + barTime)
				if send("10.0.0.1") != tt.bytes || len(l.pace) > 1 {
					t.Errorf("after a pause it is still cut off, or others are remembered: %v", l.pace)
				}
			})
		})
	}
}
