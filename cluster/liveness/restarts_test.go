package liveness

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
)

type missed time.Time

func (missed) Subscribe() (<-chan struct{}, func()) { return nil, func() {} }

func (m missed) Snapshot() (all []cluster.Member) {
	for _, name := range []string{"crashed", "slow", "unplugged"} {
		all = append(all, cluster.Member{Name: name, State: cluster.StateDead, Since: time.Time(m)})
	}
	return all
}

func TestPodsOfARestartingPeerGetTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var failures atomic.Int32
		l := New("self", missed(began))
		l.SetRestarts(Restarts{Time: 25 * time.Second, Failed: func() { failures.Add(1) }, Planned: func(peer string) bool {
			unreached := time.Since(began)/time.Second == 15 // a lost peer is no longer probed
			return peer == "slow" || peer == "unplugged" && !unreached
		}})
		go l.Run(t.Context())
		for _, want := range []string{"false true true 0", "false true false 1", "false false false 2"} {
			time.Sleep(10 * time.Second)
			pods := l.Pods()
			got := fmt.Sprint(pods.Alive("crashed"), pods.Alive("slow"), pods.Alive("unplugged"), failures.Load())
			if got != want || l.Alive("slow") {
				t.Errorf("after %s: %s, want %s", time.Since(began), got, want)
			}
		}
	})
}
