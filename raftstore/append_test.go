package raftstore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
	"github.com/rundigitalplatform/rookery/raftstore/storetest"
)

// A follower that has fallen behind in a burst catches up as fast as its line can, also when nothing is written any more.
func TestFollowerCatchesUpAfterABurst(t *testing.T) {
	onSite(t, three, func(t *testing.T, s site) {
		leader, slow := s.Leader(), s.Followers()[0]
		s.lines.Set(leader.Name, slow.Name, rafttest.Weather{Delay: 50 * time.Millisecond})
		for range 10 {
			storetest.Put(t, leader, "k", strings.Repeat("x", 150<<10))
		}
		time.Sleep(5 * time.Second)
		if slow.Revision() != leader.Revision() {
			t.Errorf("it is at revision %d of %d", slow.Revision(), leader.Revision())
		}
	})
}
