package raftstore

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// inOrder hands Raft what comes from other peers, one request at a time, but for snapshots of what it has applied already. A leader
// sends one twice if the first answer is late. Raft would take it, go back to what it had then, and end the process where the
// log does not reach back so far.
type inOrder struct {
	out     chan raft.RPC
	raft    func() *raft.Raft       // nil: it has not begun
	refusal func(request any) error // why one must not get to Raft
	came    func(request any)       // is told of each before Raft is
	close   func()
	closed  chan struct{}
}

func newInOrder(in <-chan raft.RPC, rf func() *raft.Raft, refusal func(any) error, came func(any)) *inOrder {
	o := &inOrder{out: make(chan raft.RPC), raft: rf, refusal: refusal, came: came, closed: make(chan struct{})}
	o.close = sync.OnceFunc(func() { close(o.closed) })
	go o.run(in)
	return o
}

func (o *inOrder) run(in <-chan raft.RPC) {
	for {
		select {
		case rpc := <-in:
			if err := o.refusal(rpc.Command); err != nil {
				rpc.Respond(nil, err) // the sender of a snapshot closes its connection in any case
				continue
			}
			o.came(rpc.Command)
			if answer, known := o.known(rpc); known {
				rpc.Respond(answer, nil)
				continue
			}
			if !o.ask(rpc) {
				return
			}
		case <-o.closed:
			return
		}
	}
}

// ask passes a request on and its answer back, unless the transport is closed meanwhile.
func (o *inOrder) ask(rpc raft.RPC) bool {
	back, answers := rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = answers
	select {
	case o.out <- rpc:
	case <-o.closed:
		return false
	}
	select {
	case a := <-answers:
		back <- a // it has room for one
		return true
	case <-o.closed:
		return false
	}
}

// known answers a snapshot in whose place this peer has more.
func (o *inOrder) known(rpc raft.RPC) (*raft.InstallSnapshotResponse, bool) {
	req, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	rf := o.raft()
	if !ok || rf == nil || req.Term != rf.CurrentTerm() || req.LastLogIndex > rf.AppliedIndex() {
		return nil, false
	}
	_, err := io.Copy(io.Discard, rpc.Reader) // the next request comes after it
	return &raft.InstallSnapshotResponse{Term: req.Term, Success: err == nil}, true
}

// Consumer implements [raft.Transport].
func (t raftTransport) Consumer() <-chan raft.RPC { return t.rpcs.out }

// Close implements [raft.WithClose].
func (t raftTransport) Close() error {
	t.rpcs.close()
	return t.NetworkTransport.Close()
}
