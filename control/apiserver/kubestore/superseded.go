package kubestore

import (
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// keepSuperseded is how many replaced objects of a resource stay decoded: enough
// for the other watchers of the same change to find them.
const keepSuperseded = 32

// supersededFor is how long they stay after the last change of the resource: every watcher has seen it by then.
const supersededFor = 10 * time.Second

// supersededObjects makes replaced values forget their objects, the oldest first.
// The history keeps thousands of replaced values, and an object is several times
// as big as its bytes.
type supersededObjects struct {
	mu   sync.Mutex
	ring [keepSuperseded]*decoded
	next int
	idle *time.Timer // calls clear; nil before the first push
}

// retire notes that kv has been replaced. kv may be nil; telling it twice does nothing.
func (s *Storage) retire(kv *raftstore.KV) {
	if kv == nil {
		return
	}
	d := s.memo(kv, noMemo)
	if d == nil || d.retired.Swap(true) {
		return
	}
	s.superseded.push(d)
}

func (q *supersededObjects) push(d *decoded) {
	q.mu.Lock()
	oldest := q.ring[q.next]
	q.ring[q.next] = d
	q.next = (q.next + 1) % keepSuperseded
	if q.idle == nil {
		q.idle = time.AfterFunc(supersededFor, q.clear)
	} else {
		q.idle.Reset(supersededFor)
	}
	q.mu.Unlock()
	oldest.forget()
}

func (q *supersededObjects) clear() {
	q.mu.Lock()
	all := q.ring
	clear(q.ring[:])
	q.mu.Unlock()
	for _, d := range all {
		d.forget()
	}
}

// forget drops the object for good. d may be nil.
func (d *decoded) forget() {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gone = true
	d.obj.Store(nil)
}
