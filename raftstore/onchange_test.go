package raftstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestWakesAtFirstAndOnChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, done := NewMemory(), errors.New("done")
		err := OnChange(t.Context(), store, []string{"/a/", "/b/"}, func(ctx context.Context, changed <-chan struct{}) error {
			synctest.Wait()
			<-changed
			for key, want := range map[string]bool{"/a/1": true, "/b/1": true, "/c/1": false} {
				put := Txn{{Key: key, If: Any, Kind: Put, Value: []byte("x")}}
				if _, err := store.Txn(ctx, put); err != nil {
					return err
				}
				synctest.Wait()
				if woken := len(changed) > 0; woken != want {
					t.Errorf("%s wakes: %v", key, woken)
				} else if woken {
					<-changed
				}
			}
			return done
		})
		if !errors.Is(err, done) {
			t.Error(err)
		}
	})
}
