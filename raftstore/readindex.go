package raftstore

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// reads answers read-indexes on the leader (Raft thesis, 6.4): an index that
// covers all that was acknowledged anywhere before the call. Calls that come
// while others are being answered share the next round of heartbeats.
type reads struct {
	self raft.ServerID
	lead func() *leadership
	raft func() *raft.Raft
	// follows asks a server whether it is led by this peer in that term.
	follows func(to raft.Server, term uint64) bool
	wg      sync.WaitGroup
	// confirming is [Config.Confirming].
	confirming func(term uint64)
	asking     sync.Map // by raft.ServerID, a channel with an element for each question under way

	mu      sync.Mutex
	next    *readRound
	running bool
}

type readRound struct {
	done  chan struct{}
	index uint64
	err   error
}

// get returns the index, or errNotProposed when this peer is not the leader.
func (r *reads) get(ctx context.Context) (uint64, error) {
	r.mu.Lock()
	if r.next == nil {
		r.next = &readRound{done: make(chan struct{})}
	}
	round := r.next
	if !r.running {
		r.running = true
		r.wg.Go(r.run)
	}
	r.mu.Unlock()
	select {
	case <-round.done:
		return round.index, round.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (r *reads) run() {
	for {
		r.mu.Lock()
		round := r.next
		r.next = nil
		if round == nil {
			r.running = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		round.index, round.err = r.verify()
		close(round.done)
	}
}

// verify takes the commit index, then makes sure that this peer was the leader
// all the while: of the same term before and after, and confirmed by a majority of the voters, who are asked after it
// was taken. Raft's own VerifyLeader also counts those who have no vote, and answers to what was asked before.
// A leadership begins only when an entry of its term is applied, so the commit
// index covers all terms before.
func (r *reads) verify() (uint64, error) {
	lead, rf := r.lead(), r.raft()
	if lead == nil || rf.CurrentTerm() != lead.term {
		return 0, errNotProposed
	}
	r.confirming(lead.term) // this peer counts, too
	index := rf.CommitIndex()
	round, over := context.WithCancel(lead.ctx)
	defer over()
	confirmed := majority(rf.GetConfiguration().Configuration(), r.self, lead.ctx.Done(), func(to raft.Server, answers chan<- bool) {
		r.wg.Go(func() { answers <- r.ask(round, to, lead.term) })
	})
	if !confirmed || rf.CurrentTerm() != lead.term {
		return 0, errNotProposed
	}
	return index, nil
}

// maxQuestions is how many one server is asked at a time. A round does not wait for the minority, so without a bound each
// would open another connection to a slow or lost server. With two, one that hangs does not delay the next round.
const maxQuestions = 2

// ask is follows within that bound. It returns false if the round is over before its turn.
func (r *reads) ask(round context.Context, to raft.Server, term uint64) bool {
	known, _ := r.asking.LoadOrStore(to.ID, make(chan struct{}, maxQuestions))
	slots := known.(chan struct{})
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return r.follows(to, term)
	case <-round.Done():
		return false
	}
}

// majority tells whether more than half of the voters, self among them, answer yes. ask must not block, and sends one
// answer. Those who answer late are not waited for, nor is
// anybody once ended is closed.
func majority(all raft.Configuration, self raft.ServerID, ended <-chan struct{}, ask func(to raft.Server, answers chan<- bool)) bool {
	voters, yes, no := 0, 0, 0
	answers := make(chan bool, len(all.Servers))
	for _, s := range all.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == self {
			yes++
		} else {
			ask(s, answers)
		}
	}
	for 2*yes <= voters && 2*no < voters {
		select {
		case follows := <-answers:
			if follows {
				yes++
			} else {
				no++
			}
		case <-ended:
			return false
		}
	}
	return 2*yes > voters
}
