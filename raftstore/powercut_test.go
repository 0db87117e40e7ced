package raftstore_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
	"github.com/rundigitalplatform/rookery/test/powercut"
)

// writerDir tells a process of this test that it is the one whose power is cut.
const writerDir = "ROOKERY_TEST_WRITER"

// Whenever the power is cut, a peer that is started again has each write that was acknowledged, and goes on.
func TestPowerCuts(t *testing.T) {
	if dir := os.Getenv(writerDir); dir != "" {
		inBubble(t, func(t *testing.T) { writeAndSay(t, dir) })
		return
	}
	cuts := 500
	if testing.Short() {
		cuts = 15
	}
	dir := filepath.Join(inMemory(t), "a")
	cmd := exec.Command(os.Args[0], "-test.run=^TestPowerCuts$")
	cmd.Env = append(os.Environ(), writerDir+"="+dir)
	r, err := powercut.Record(dir, cmd)
	if err != nil {
		t.Fatal(err)
	}
	moments := r.Moments()
	seed := number("ROOKERY_SEED", 1)
	t.Logf("%d syncs, %d writes acknowledged", len(moments)/2, strings.Count(r.Said(moments[len(moments)-1]), sure))
	const founding = 24 // moments, of which each is tried
	for n := range cuts + founding {
		fate := rand.New(rand.NewPCG(uint64(seed+n), 0))
		moment := moments[fate.IntN(len(moments))]
		if n >= cuts {
			moment = moments[n-cuts]
		}
		left := inMemory(t)
		if err := r.Leave(filepath.Join(left, "a"), moment, fate); err != nil {
			t.Fatal(err)
		}
		inBubble(t, func(t *testing.T) { hasAll(t, left, r.Said(moment)) })
		if err := os.RemoveAll(left); err != nil { // there may be many
			t.Error(err)
		}
		if t.Failed() {
			t.Fatalf("seed %d: the power was cut at moment %d", seed+n, moment)
		}
	}
}

// sure is how the writer says that a write was acknowledged: the key, the value and the revision follow.
const sure = "acknowledged "

// alone is a peer whose files are in dir, and which makes its cluster if that was cut off.
func alone(t *testing.T, dir string) *rafttest.Cluster {
	return rafttest.NewClusterOver(t, rafttest.NewLines(rand.New(rand.NewPCG(0, 0))), dir, func(c *raftstore.Config) {
		c.SnapshotThreshold, c.TrailingLogs, c.SnapshotInterval = 30, 10, 200*time.Millisecond
	}, "a")
}

// writeAndSay writes growing numbers to some keys, while snapshots are taken and the log is shortened, cleaned and opened again.
func writeAndSay(t *testing.T, dir string) {
	c := alone(t, filepath.Dir(dir))
	for life := range 2 {
		l := c.Leader()
		var writers sync.WaitGroup
		for _, key := range []string{"k1", "k2", "k3"} {
			writers.Go(func() {
				for n := range 40 {
					value := fmt.Sprintf("%d%s", 100*(life+1)+n, strings.Repeat(" ", n%5*n%5*1500))
					res, err := write(l, key, value)
					if err != nil {
						t.Error(err)
						return
					}
					fmt.Printf("%s%s %s %d\n", sure, key, strings.TrimSpace(value), res.Revision)
					time.Sleep(time.Duration(n%7) * 10 * time.Millisecond)
				}
			})
		}
		time.Sleep(700 * time.Millisecond)
		if _, err := l.Txn(context.Background(), raftstore.Txn{raftstore.Clean(l)}); err != nil {
			t.Error(err)
		}
		writers.Wait()
		c.Halt(l)
		if life == 0 {
			c.Start("a", false)
		}
	}
}

// hasAll starts a peer from its files and looks for what was acknowledged.
func hasAll(t *testing.T, dir, said string) {
	l := alone(t, dir).Leader()
	for line := range strings.Lines(said) {
		var key string
		var value int
		var revision int64
		if n, _ := fmt.Sscanf(line, sure+"%s %d %d", &key, &value, &revision); n < 3 {
			continue // what else a test says
		}
		kv, now := l.Get(key)
		if kv == nil || kv.ModRevision < revision || now < revision {
			t.Errorf("at revision %d there is %+v, and %d was acknowledged for %s at revision %d", now, kv, value, key, revision)
			return
		}
		if has, err := strconv.Atoi(strings.TrimSpace(string(kv.Value))); err != nil || has < value {
			t.Errorf("%s is %q (%v), and was %d", key, kv.Value, err, value)
		}
	}
	if _, err := write(l, "k1", "after"); err != nil {
		t.Error(err)
	}
}
