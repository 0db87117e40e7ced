package raftstore_test

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// The user of a single machine has to be able to stop what fills its disk.
func TestSoleVoterTakesSmallWritesFromItsReserve(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 30)
		c := rafttest.NewClusterOver(t, rafttest.NewLines(rand.New(rand.NewPCG(1, 0))), dir, func(c *raftstore.Config) {
			c.Free = func(string) uint64 { return free.Load() }
		}, "a")
		leader := c.Leader()
		for _, tt := range []struct {
			free uint64
			size int
			want error
		}{{10 << 20, 4 << 10, nil}, {10 << 20, 100 << 10, raftstore.ErrDiskFull}, {0, 1, raftstore.ErrDiskFull}} {
			free.Store(tt.free)
			_, err := leader.Txn(t.Context(), raftstore.Txn{{Key: "k", If: raftstore.Any, Kind: raftstore.Put, Value: make([]byte, tt.size)}})
			if !errors.Is(err, tt.want) {
				t.Errorf("%+v: %v", tt, err)
			}
		}
	})
}
