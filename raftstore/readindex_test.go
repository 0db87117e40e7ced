package raftstore

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// Who has no vote does not prove that there is no other leader; who answers late is not waited for.
func TestMajority(t *testing.T) {
	for _, tt := range []struct {
		servers string // a name, v: votes, n: not; +: follows, -: does not, ?: never answers
		want    bool
	}{
		{"av", true}, {"av bv+", true}, {"av bv-", false},
		{"av bv+ cv?", true}, {"av bv- cv+", true}, {"av bv- cv-", false},
		{"av bv- cv- dn+ en+ fn+", false},
		{"av bv+ cv? dv+ ev?", true}, {"av bv+ cv- dv- ev-", false},
		{"an bv+ cv-", false}, {"an bv+", true}, // it is about to lose its vote
	} {
		var all raft.Configuration
		answer := map[raft.ServerID]byte{}
		for _, s := range strings.Fields(tt.servers) {
			server := raft.Server{ID: raft.ServerID(s[:1]), Suffrage: raft.Nonvoter}
			if s[1] == 'v' {
				server.Suffrage = raft.Voter
			}
			if len(s) > 2 {
				answer[server.ID] = s[2]
			}
			all.Servers = append(all.Servers, server)
		}
		have := majority(all, "a", nil, func(to raft.Server, answers chan<- bool) {
			if a := answer[to.ID]; a != '?' {
				answers <- a == '+'
			}
		})
		if have != tt.want {
			t.Errorf("%s: %t", tt.servers, have)
		}
	}
	ended := make(chan struct{})
	close(ended)
	if majority(raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}}}, "a", ended, func(raft.Server, chan<- bool) {}) {
		t.Error("a leader that is none any more was confirmed")
	}
}

func TestBound(t *testing.T) {
	for _, tt := range []struct {
		name              string
		sizes             []int // in KiB
		committed         uint64
		entries, confirms int
	}{
		{"nothing", nil, 9, 0, 9},
		{"little", []int{1, 1, 1}, 2, 3, 2},
		{"much", []int{100, 100, 100, 100}, 9, 2, 2},
		{"one that is large by itself", []int{900, 1}, 9, 1, 1},
	} {
		args := &raft.AppendEntriesRequest{LeaderCommitIndex: tt.committed}
		for i, size := range tt.sizes {
			args.Entries = append(args.Entries, &raft.Log{Index: uint64(i + 1), Data: make([]byte, size<<10)})
		}
		bound(args)
		if len(args.Entries) != tt.entries || args.LeaderCommitIndex != uint64(tt.confirms) {
			t.Errorf("%s: %d entries, committed to %d; want %d, %d", tt.name, len(args.Entries), args.LeaderCommitIndex, tt.entries, tt.confirms)
		}
	}
}

func TestASilentServerIsNotAskedByEveryRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		answer := make(chan bool)
		r := &reads{follows: func(to raft.Server, _ uint64) bool {
			return to.ID == "quick" || asked.Add(1) > maxQuestions || <-answer
		}}
		for range 100 {
			round, over := context.WithCancel(t.Context())
			go r.ask(round, raft.Server{ID: "silent"}, 1)
			if synctest.Wait(); !r.ask(round, raft.Server{ID: "quick"}, 1) {
				t.Error("the other server is not asked")
			}
			over()
		}
		// A round that needs it asks anew: an answer to an earlier question proves nothing.
		last := make(chan bool)
		go func() { last <- r.ask(t.Context(), raft.Server{ID: "silent"}, 1) }()
		synctest.Wait()
		close(answer)
		if follows := <-last; !follows || asked.Load() != maxQuestions+1 {
			t.Errorf("follows: %v, after %d questions", follows, asked.Load())
		}
	})
}
