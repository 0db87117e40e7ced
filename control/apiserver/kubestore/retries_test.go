package kubestore

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetriesTakeTurns(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var q retryQueue
		var all sync.WaitGroup
		for _, r := range []struct {
			name, key              string
			patience, takes, waits time.Duration
		}{
			{"the first", "a", time.Hour, 10 * ms, 0},
			{"one that hangs", "a", time.Hour, time.Minute, 10 * ms},
			{"of another object", "b", time.Hour, ms, 0},
			{"behind the one that hangs", "a", time.Hour, ms, 10*ms + longestTurn},
			{"one that gives up", "a", 20 * ms, 0, 20 * ms},
		} {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), r.patience)
				defer cancel()
				began := time.Now()
				defer q.wait(ctx, r.key)()
				if waited := time.Since(began); waited != r.waits {
					t.Errorf("%s waited %s, want %s", r.name, waited, r.waits)
				}
				time.Sleep(r.takes)
			})
			synctest.Wait()
		}
		all.Wait()
		for key := range q.last.Range {
			t.Errorf("%s is left over", key)
		}
	})
}
