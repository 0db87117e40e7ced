package fence

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"testing"
	"time"
)

// board is a machine with a watchdog. Its lease is renewed every 2 s for 20 s, and so ends at 30 s.
type board struct {
	Machine
	now, stalls, resets time.Duration
	unkillable          error
}

func (b *board) Uptime() time.Duration    { return b.now }
func (b *board) Kill(string) (int, error) { return 1, b.unkillable }
func (b *board) disarm() error            { b.resets = 0; return nil }

func (b *board) arm(_ string, seconds int) error {
	b.resets = b.now + time.Duration(seconds)*time.Second
	return nil
}

func (b *board) Order() (Order, error) {
	if b.now > b.stalls || b.resets > 0 && b.now >= b.resets {
		return Order{}, fs.ErrNotExist
	}
	return Order{Until: min(b.now.Truncate(every), 20*time.Second) + Time, Groups: []string{"pod"}, Watchdog: "dog"}, nil
}

func (b *board) Sleep(_ context.Context, until time.Duration) error {
	b.now = until + 7*time.Millisecond
	return nil
}

func TestWatchdog(t *testing.T) {
	for why, b := range map[string]*board{
		"":                 {stalls: time.Minute},
		"the guard stalls": {stalls: 25 * time.Second},
		"the pods live on": {stalls: time.Minute, unkillable: errors.New("refused")},
	} {
		log := slog.New(slog.DiscardHandler)
		if err := Watch(t.Context(), &watched{Machine: b, dog: b, log: log}, log); err != nil {
			t.Fatal(err)
		}
		if inTime := b.resets > 31*time.Second && b.resets <= 32*time.Second; why == "" && b.resets != 0 || why != "" && !inTime {
			t.Errorf("%q: the machine is reset at %s", why, b.resets)
		}
	}
}

func TestOnlyAWatchdogIsTaken(t *testing.T) {
	for _, path := range []string{t.TempDir(), t.TempDir() + "/missing"} {
		if (System{Dir: t.TempDir(), Watchdog: path}).CheckWatchdog() == nil {
			t.Errorf("%s is taken", path)
		}
	}
}
