package fence

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// guarded is a machine that remembers its order, and whether it has killed.
type guarded struct {
	forgetful
	order  atomic.Pointer[Order]
	killed atomic.Bool
}

func (m *guarded) Tell(o Order) error       { m.order.Store(&o); return nil }
func (m *guarded) Dismiss() error           { m.order.Store(nil); return nil }
func (m *guarded) Kill(string) (int, error) { m.killed.Store(true); return 0, nil }

func (m *guarded) Order() (Order, error) {
	if o := m.order.Load(); o != nil {
		return *o, nil
	}
	return m.forgetful.Order()
}

func (m *guarded) Sleep(ctx context.Context, until time.Duration) error {
	backoff.Sleep(ctx, until-m.Uptime())
	return nil
}

func TestTheNextDaemonHasAWholeLease(t *testing.T) {
	for _, refusal := range []error{nil, errors.New("there is no leader")} {
		synctest.Test(t, func(t *testing.T) {
			m, answer := &guarded{forgetful: forgetful{booted: time.Now()}}, error(nil)
			daemon := func(life time.Duration) *Lease {
				ask := func(context.Context) error { return answer }
				l := New(Config{
					Renew: ask, Sync: ask, Changed: func() {}, Machine: m, Log: slog.New(slog.DiscardHandler),
					Pods: func() Pods {
						if m.Uptime() > Time { // the agent has ended long before the daemon
							return Pods{}
						}
						return Pods{Known: true, Any: true, Groups: []string{"db"}}
					},
				})
				ctx, cancel := context.WithTimeout(t.Context(), life)
				defer cancel()
				if err := l.Run(ctx); err != nil {
					t.Fatal(err)
				}
				return l
			}
			first := daemon(3*Time - every/4)
			answer = refusal
			first.Extend(t.Context(), Time)
			time.Sleep(Time - every/4)
			next := daemon(every / 8)
			if granted := refusal == nil; m.killed.Load() == granted || next.Vouched() != granted || !next.Guards("db") {
				t.Errorf("after %v: killed %t, vouched %t, order %+v", refusal, m.killed.Load(), next.Vouched(), m.order.Load())
			}
			if time.Sleep(every); next.Vouched() {
				t.Error("it is vouched for beyond the time")
			}
		})
	}
}
