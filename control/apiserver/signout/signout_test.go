package signout

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

const keep = 13 * time.Hour

// island is a store whose writes fail while it is cut off.
type island struct {
	raftstore.Store
	cut atomic.Bool
}

func (i *island) Txn(ctx context.Context, txn raftstore.Txn) (raftstore.Result, error) {
	if i.cut.Load() {
		return raftstore.Result{}, &raftstore.NoQuorumError{}
	}
	return i.Store.Txn(ctx, txn)
}

// twoPeers returns the records of two peers of one cluster, of which the first can be cut off.
func twoPeers(t *testing.T) (here, there *Records, network *island) {
	store := raftstore.NewMemory()
	network = &island{Store: store}
	log := slog.New(slog.DiscardHandler)
	here, there = New(network, keep, log), New(store, keep, log)
	go here.Run(t.Context())
	return here, there, network
}

// await returns a function that tells whether Await has returned nil by now.
func await(t *testing.T, r *Records, s Session) func() bool {
	var ended atomic.Bool
	go func() { ended.Store(r.Await(t.Context(), s) == nil) }()
	synctest.Wait()
	return func() bool { synctest.Wait(); return ended.Load() }
}

func TestEndReachesEveryPeerAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, store := twoPeers(t)
		mine, second, others := Session{"ann", "1"}, Session{"ann", "2"}, Session{"bob", "1"}
		mineEnded, secondEnded := await(t, there, mine), await(t, there, second)
		if err := here.End(t.Context(), mine); err != nil {
			t.Fatal(err)
		}
		if !here.Ended(mine) || !there.Ended(mine) || !mineEnded() || !await(t, here, mine)() {
			t.Error("the session goes on")
		}
		if there.Ended(second) || there.Ended(others) || secondEnded() {
			t.Error("another session has ended")
		}
		if kv, _ := store.Get(mine.key()); kv.Expires != time.Now().Add(keep).Unix() {
			t.Errorf("the record expires at %v", time.Unix(kv.Expires, 0))
		}
	})
}

func TestEndWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there, network := twoPeers(t)
		s := Session{"ann", "1"}
		endedHere, endedThere := await(t, here, s), await(t, there, s)
		network.cut.Store(true)
		if err := here.End(t.Context(), s); !errors.As(err, new(*raftstore.NoQuorumError)) {
			t.Fatalf("end: %v", err)
		}
		time.Sleep(time.Minute)
		if !here.Ended(s) || !endedHere() || there.Ended(s) || endedThere() {
			t.Error("the session has not ended on this peer alone")
		}
		network.cut.Store(false)
		time.Sleep(2 * retryPause)
		if !here.Ended(s) || !there.Ended(s) || !endedThere() {
			t.Error("the other peer has not heard of it")
		}
		revision := network.Revision()
		time.Sleep(time.Hour)
		if network.Revision() != revision {
			t.Error("it is written again")
		}
	})
}

func TestAnUnstoredEndIsForgottenInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _, network := twoPeers(t)
		network.cut.Store(true)
		s := Session{"ann", "1"}
		if err := here.End(t.Context(), s); err == nil {
			t.Fatal("it was stored")
		}
		time.Sleep(keep + time.Minute)
		if here.Ended(s) {
			t.Error("it is still in memory")
		}
	})
}

func TestAUserCannotFillTheStore(t *testing.T) {
	here, _, _ := twoPeers(t)
	for i := range mostOfAUser {
		if err := here.End(t.Context(), Session{"ann", strconv.Itoa(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := here.End(t.Context(), Session{"ann", "more"}); !errors.Is(err, ErrTooMany) {
		t.Errorf("one more: %v", err)
	}
	if err := here.End(t.Context(), Session{"bob", "1"}); err != nil {
		t.Errorf("another user: %v", err)
	}
}
