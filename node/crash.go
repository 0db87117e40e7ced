package node

import (
	"cmp"
	"context"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/status"
	"github.com/rundigitalplatform/rookery/node/tail"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Crash is a container that failed: it exited with another code than 0 by itself, ran out of memory, was stopped for
// a failed probe or hook, or could not be started.
type Crash struct {
	Pod              *v1.Pod
	ID, Name, Image  string
	ExitCode         int
	Reason, Message  string // Reason is Error, OOMKilled, Unhealthy or StartError
	Started, Stopped time.Time
	Log              string // its last lines
	LogErr           error  // why they could not be read
}

// How much of a crashed container's log is kept: enough for a stack trace.
const crashLines, crashBytes = 200, 16 << 10

// exit is what is known of how a container came to its end.
type exit struct {
	code       int
	oom        bool
	stopped    bool // by this agent
	unhealthy  bool // for a failed probe or hook
	shutdown   bool // the machine stops, or did
	sandboxRan bool // else it has ended with its sandbox, or before
	watched    bool // this daemon has seen it run
	stale      bool // a former daemon has seen its end, or may have caused it
}

// crashed tells a crash from an ordinary end.
func (e exit) crashed() bool {
	const killed = 137
	switch {
	case !e.watched && (e.stale || !e.sandboxRan):
		return false
	case e.unhealthy || e.oom && e.code != 0:
		return true
	}
	return e.code != 0 && !e.stopped && !e.shutdown && (e.sandboxRan || e.code != killed)
}

// noteStop remembers that a container is stopped by this agent, and why. Called with mu.
func (w *worker) noteStop(action plan.Action) {
	if w.ending.halt.Since.IsZero() {
		w.memory[action.Container].Interrupt()
	}
	c := w.container(action.ID)
	if c.starved != nil { // it is back at once: a backoff would outlast the shortage
		w.memory[action.Container].Backoff = 0
	}
	if c.stopped = true; action.Unhealthy {
		c.failed = action.Why
	}
}

// exitOf is called with mu.
func (w *worker) exitOf(c runtime.Container, name string) exit {
	known, m, newest := w.container(c.ID), w.memory[name], plan.Newest(w.view.sandbox, name)
	e := exit{
		code: c.ExitCode, oom: c.OOMKilled, stopped: known.stopped, unhealthy: known.failed != "", watched: known.ours || known.asked,
		shutdown: m != nil && m.Interrupted || w.a.node.isStopping(), sandboxRan: w.view.sandbox != nil && w.view.sandbox.Running,
		stale: newest == nil || newest.ID != c.ID || w.pod.DeletionTimestamp != nil,
	}
	if told := oldStatus(w.pod, name); told != nil {
		for _, end := range []*v1.ContainerStateTerminated{told.State.Terminated, told.LastTerminationState.Terminated} {
			e.stale = e.stale || end != nil && end.ContainerID == "podman://"+c.ID
		}
	}
	return e
}

// tellCrash passes on a container that has just been seen to have exited, if that was a crash. It is called before
// anything could remove its log.
func (w *worker) tellCrash(pod *v1.Pod, c runtime.Container, message string) {
	name, _, ours := spec.ContainerIdentity(c)
	if !ours || w.a.cfg.Crashed == nil {
		return
	}
	w.mu.Lock()
	e, failed := w.exitOf(c, name), w.container(c.ID).failed
	w.mu.Unlock()
	if !e.crashed() {
		return
	}
	end := status.Terminated(&c, message)
	crash := Crash{
		Pod: pod, ID: c.ID, Name: name, Image: c.Image, ExitCode: c.ExitCode,
		Reason: end.Reason, Message: cmp.Or(failed, end.Message), Started: c.Started, Stopped: c.Finished,
	}
	if e.unhealthy && !e.oom {
		crash.Reason = "Unhealthy"
	}
	ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second) // its restart waits
	defer cancel()
	out := &tail.Buffer{Max: crashBytes}
	crash.LogErr = w.a.cfg.Runtime.Logs(ctx, c.ID, runtime.LogOptions{Tail: new(int64(crashLines))}, out, out)
	crash.Log = out.String()
	w.a.cfg.Crashed(w.ctx, crash)
}

// tellStartError passes on a container whose program could not be started.
func (w *worker) tellStartError(pod *v1.Pod, c *v1.Container, id string, err error) {
	if w.a.cfg.Crashed != nil {
		w.a.cfg.Crashed(w.ctx, Crash{
			Pod: pod, ID: id, Name: c.Name, Image: c.Image,
			ExitCode: 128, Reason: "StartError", Message: err.Error(), Stopped: time.Now(),
		})
	}
}
