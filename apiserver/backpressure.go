package apiserver

import (
	"net/http"
	"runtime"
	"time"
)

const (
	// workTime is how long a request counts as work for the processor. After that it probably waits: for a webhook, a quorum or its client.
	workTime = time.Second
	// backlogTime and backlogLength are long, because a request that waits costs no processor time, and a refused one comes again.
	backlogTime, backlogLength = 15 * time.Second, 1000
	// smallBody is the most that a request in the backlog has. The 250 streams of an HTTP/2 connection share a window of 1 MiB:
	// larger bodies that nobody reads would keep out those of the requests that run.
	smallBody = 4 << 10
)

// backpressure has a peer work on few requests at once, and the others wait. Goroutines have no priorities: with hundreds
// of them ready to run, gossip and Raft miss their deadlines on a slow machine.
type backpressure struct{ working *turns }

func newBackpressure() backpressure {
	t := newTurns(max(32, 4*runtime.NumCPU()))
	t.queueTime, t.queueLength = backlogTime, backlogLength
	return backpressure{t}
}

// admit waits until the peer has time for r. If it is not ok, r is to be refused; else done must be called when it is answered.
func (b backpressure) admit(r *http.Request, flow string) (done func(), ok bool) {
	if r.ContentLength < 0 || r.ContentLength > smallBody {
		return func() {}, true
	}
	if !b.working.take(r.Context(), flow) {
		return nil, false
	}
	late := time.AfterFunc(workTime, func() { b.working.give(flow) })
	return func() {
		if late.Stop() {
			b.working.give(flow)
		}
	}, true
}
