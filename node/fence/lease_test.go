package fence

import (
	"context"
	"io/fs"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// forgetful is a machine that takes every order, and has nothing to guard.
type forgetful struct {
	Machine
	booted time.Time
}

func (m forgetful) Uptime() time.Duration { return time.Since(m.booted) }
func (forgetful) Order() (Order, error)   { return Order{}, fs.ErrNotExist }
func (forgetful) Tell(Order) error        { return nil }

func TestRenewalIsNoNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		groups, yes := []string{"a", "b"}, func(context.Context) error { return nil }
		go New(Config{
			Renew: yes, Sync: yes, Changed: func() { told.Add(1) }, Machine: forgetful{booted: time.Now()}, Log: slog.New(slog.DiscardHandler),
			Pods: func() Pods {
				slices.Reverse(groups)
				return Pods{Known: true, Any: true, Groups: slices.Clone(groups)}
			},
		}).Run(t.Context())
		time.Sleep(time.Minute)
		if got := told.Load(); got != 1 {
			t.Errorf("told of %d changes, want only that the lease was won", got)
		}
	})
}
