package node

import (
	"context"
	"sync"
	"sync/atomic"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// A worker runs one pod. One goroutine, the owner, reads and writes the pod's [podState], and exists only while there is
// work. Other goroutines never touch that state:
//
//   - They read the last published [snapshot].
//   - They change the state by a function that the owner applies: see [worker.send] and [worker.call].
//   - A [task] gets values from the owner, and returns a result to it.
type worker struct {
	uid    types.UID
	name   string          // NAMESPACE/NAME
	ctx    context.Context // ends when the pod is dropped or the agent stops
	cancel context.CancelFunc
	spawn  func(func()) bool // see [Agent.spawn]

	state     *podState
	published atomic.Pointer[snapshot]

	mu      sync.Mutex
	queue   []func(*podState)
	running bool          // the owner exists
	arrived chan struct{} // wakes an owner in [worker.await]
}

// newWorker is called with a.mu.
func newWorker(a *Agent, pod *v1.Pod) *worker {
	w := &worker{uid: pod.UID, name: pod.Namespace + "/" + pod.Name, spawn: a.spawn, arrived: make(chan struct{}, 1)}
	w.ctx, w.cancel = context.WithCancel(a.ctx)
	w.state = newPodState(w, podContext{a: a}.with(pod))
	w.state.publish()
	return w
}

// snapshot returns the last published state. It never blocks.
func (w *worker) snapshot() *snapshot { return w.published.Load() }

// closed reports whether the pod was dropped or the agent has stopped.
func (w *worker) closed() bool { return w.ctx.Err() != nil }

// send queues a change for the owner, which applies changes in order. It never blocks, and reports false if the agent has
// stopped.
func (w *worker) send(change func(*podState)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running = w.running || w.spawn(w.own); !w.running {
		return false
	}
	w.queue = append(w.queue, change)
	select {
	case w.arrived <- struct{}{}:
	default:
	}
	return true
}

// call is [worker.send], and returns when snapshots show the change. Once the agent has stopped, it returns without
// applying the change. The owner of a pod must not call it.
func (w *worker) call(change func(*podState)) {
	done := make(chan struct{})
	queued := w.send(func(s *podState) {
		change(s)
		s.afterPublish(func() { close(done) })
	})
	if queued {
		<-done
	}
}

// kick requests a step, which follows any step that is under way.
func (w *worker) kick() { w.send((*podState).requestStep) }

// own is the owner. It applies changes and takes steps until there are none left.
func (w *worker) own() {
	for s := w.state; ; {
		w.receive()
		if s.stepDue && !w.closed() {
			s.stepDue = false
			s.step()
			s.publish()
		} else if w.retire() {
			return
		}
	}
}

// receive applies the queued changes.
func (w *worker) receive() {
	w.mu.Lock()
	changes := w.queue
	w.queue = nil
	w.mu.Unlock()
	for _, change := range changes {
		change(w.state)
	}
	if len(changes) > 0 {
		w.state.publish()
	}
}

// retire reports whether the queue is empty. If so, the owner goroutine must return, and the next send starts a new one.
func (w *worker) retire() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = len(w.queue) > 0
	return !w.running
}

// await lets a step wait for a blocking call. The call runs on another goroutine and must not touch the state, because
// the owner keeps applying changes meanwhile.
func (w *worker) await(blocking func()) {
	w.state.publish()
	returned := false
	go func() {
		blocking()
		w.send(func(*podState) { returned = true })
	}()
	for !returned {
		<-w.arrived
		w.receive()
	}
}
