package apiserver

import (
	"net/http"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// A request counts as work for leastWork, and then while the processors are congested, up to mostWork. After that it
	// probably waits: for a webhook, a quorum or its client.
	leastWork, mostWork = 50 * time.Millisecond, time.Second
	// backlogTime and backlogLength are long, because a request that waits costs no processor time, and a refused one comes again.
	backlogTime, backlogLength = 15 * time.Second, 1000
	// smallBody is the most that a request in the backlog has. The 250 streams of an HTTP/2 connection share a window of 1 MiB:
	// larger bodies that nobody reads would keep out those of the requests that run.
	smallBody = 4 << 10
)

// backpressure has a peer work on few requests at once, and the others wait. Goroutines have no priorities: with hundreds
// of them ready to run, gossip and Raft miss their deadlines on a slow machine.
type backpressure struct {
	working   *turns
	congested func() bool
}

func newBackpressure() backpressure {
	t := newTurns(max(32, 4*runtime.NumCPU()))
	t.queueTime, t.queueLength = backlogTime, backlogLength
	return backpressure{t, congested}
}

// admit waits until the peer has time for r. If it is not ok, r is to be refused; else done must be called when it is answered.
func (b backpressure) admit(r *http.Request, flow string) (done func(), ok bool) {
	if r.ContentLength < 0 || r.ContentLength > smallBody {
		return func() {}, true
	}
	if !b.working.take(r.Context(), flow) {
		return nil, false
	}
	give := sync.OnceFunc(func() { b.working.give(flow) })
	late := time.AfterFunc(leastWork, func() {
		for counted := leastWork; counted < mostWork && b.congested(); counted += leastWork {
			time.Sleep(leastWork)
		}
		give()
	})
	return func() {
		late.Stop()
		give()
	}, true
}

// congested tells whether more goroutines wait for a processor than there are processors.
func congested() bool {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return runnable[0].Value.Uint64() > uint64(runtime.GOMAXPROCS(0))
}
