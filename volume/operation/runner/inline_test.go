package runner

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

func TestEachInlineOperationHasItsOwnRecord(t *testing.T) {
	store, op := NewStore(raftstore.NewMemory(), "h1"), operation.New(operation.Import, "import", nil, "shop/db")
	for range 2 {
		if err := store.Do(t.Context(), slog.New(slog.DiscardHandler), op, executor.Plan{}); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := store.List(); err != nil || len(all) != 2 {
		t.Errorf("got %+v, %v", all, err)
	}
}

// A lock must not outlive its call, and a call must not go on without its lock.
func TestAnInlineOperationEndsWithItsDaemon(t *testing.T) {
	for _, fault := range []string{"none", "restart", "death", "unnoticed death", "cancel"} {
		synctest.Test(t, func(t *testing.T) {
			keys, log := raftstore.NewMemory(), slog.New(slog.DiscardHandler)
			own, op := NewStore(keys, "h1"), operation.New(operation.Import, "import", nil, "shop/db")
			result, released := make(chan error), false
			go func() {
				result <- own.Do(t.Context(), log, op, executor.Plan{
					Commit: func(ctx context.Context, _ *executor.Run) error {
						if fault == "unnoticed death" {
							ctx = t.Context()
						}
						return claims.Pause(ctx, time.Minute)
					},
					Release: func(_ context.Context, _ *executor.Run, failure error) error { released = true; return failure },
				})
			}()
			synctest.Wait()
			busy, is := errors.AsType[*operation.Busy](own.Do(t.Context(), log, op, executor.Plan{}))
			if !is || busy.Holder.Step != operation.Commit {
				t.Fatalf("a second one gets %+v", busy)
			}
			daemon := Runner{Store: own, Log: log}
			if fault == "restart" {
				daemon.Store = NewStore(keys, "h1")
			} else if fault == "cancel" && own.Cancel(t.Context(), busy.Holder.ID) != nil {
				t.Fatal("it is not cancelled")
			}
			go daemon.Follow(t.Context())
			go Runner{Store: NewStore(keys, "h2"), Log: log}.Lead(t.Context(), func(string) bool { return !strings.HasSuffix(fault, "death") })
			err := <-result
			if (err == nil) != (fault == "none") || errors.Is(err, executor.ErrInterrupted) != (fault == "cancel") ||
				!released || own.Conflict(op) != nil {
				t.Errorf("%s: %v; released %t; locked: %v", fault, err, released, own.Conflict(op))
			}
		})
	}
}
