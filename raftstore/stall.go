package raftstore

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// stalledAfter is how long a leader may take to write to its log. It is a second if [Config.Full] says that its disk
// is in trouble.
const stalledAfter = 20 * time.Second

var errStalled = errors.New("this peer's disk does not answer, so it lets another one lead")

// timedLog is a log that knows for how long a write has not returned. Raft makes one at a time.
type timedLog struct {
	raft.LogStore
	since atomic.Pointer[time.Time] // nil: it is not being written
}

// StoreLog implements [raft.LogStore].
func (l *timedLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements [raft.LogStore].
func (l *timedLog) StoreLogs(logs []*raft.Log) error {
	l.since.Store(new(time.Now()))
	defer l.since.Store(nil)
	return l.LogStore.StoreLogs(logs)
}

// stalled tells whether this peer is to send no heartbeats. A leader that hangs in a write can neither commit nor hand
// over, and its heartbeats would keep the others from electing for ever. It sends them while the others could not.
func (r *Replicated) stalled(log *timedLog) bool {
	since := log.since.Load()
	if since == nil || time.Since(*since) < time.Second || time.Since(*since) < stalledAfter && !r.cfg.Full(r.cfg.Name) {
		return false
	}
	voters, _ := r.servers()
	return 2*(len(voters)-1-len(r.missing(voters))) > len(voters)
}
