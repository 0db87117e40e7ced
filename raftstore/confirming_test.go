package raftstore_test

import (
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// Fencing rests on this: the leader and a majority have been told of each read-index, after it was asked for.
func TestAMajorityIsToldThatItConfirms(t *testing.T) {
	var told sync.Map // by peer: when last
	c := rafttest.NewCluster(t, func(cfg *raftstore.Config) {
		patient(cfg)
		name := cfg.Name
		cfg.Confirming = func(uint64) { told.Store(name, time.Now()) }
	}, "a", "b", "c")
	for range 20 {
		leader, asked := c.Leader(), time.Now()
		if err := leader.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		since := map[string]bool{}
		for name, at := range told.Range {
			if !at.(time.Time).Before(asked) {
				since[name.(string)] = true
			}
		}
		if !since[leader.Name] || len(since) < 2 {
			t.Fatalf("%s leads, and only these were told: %v", leader.Name, since)
		}
	}
}
