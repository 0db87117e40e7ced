package node

import (
	"bytes"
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

func (s *podState) exitOf(c runtime.Container, name string) exit {
	known, m, newest := s.attempts.of(c.ID), s.memory[name], plan.Newest(s.view.sandbox, name)
	e := exit{
		code: c.ExitCode, oom: c.OOMKilled, stopped: known.stopped, unhealthy: known.failed != "", watched: known.ours || known.asked,
		shutdown: m != nil && m.Interrupted || s.a.node.isStopping(), sandboxRan: s.view.running(),
		stale: newest == nil || newest.ID != c.ID || s.pod.DeletionTimestamp != nil,
	}
	if reported := containerStatus(&s.pod.Status, name); reported != nil {
		for _, end := range []*v1.ContainerStateTerminated{reported.State.Terminated, reported.LastTerminationState.Terminated} {
			e.stale = e.stale || end != nil && end.ContainerID == "podman://"+c.ID
		}
	}
	return e
}

// exited is a container that has just been seen to have exited. Its methods block.
type exited struct {
	podContext
	container runtime.Container
	name      string
	attempt   int
	exit      exit
	failed    string // see [attempt]
}

// How much of the log stands in for a termination message, as in kubelet.
const fallbackLines, fallbackBytes = 80, 2048

// message returns the container's termination message.
func (e exited) message(ctx context.Context) string {
	message, err := e.a.mounts.TerminationMessage(e.pod.UID, e.name, e.attempt)
	if err != nil {
		e.warn("read termination message", "container", e.name, "err", err)
	}
	wanted := spec.Find(e.pod, e.name)
	if message != "" || wanted == nil || e.container.ExitCode == 0 ||
		wanted.TerminationMessagePolicy != v1.TerminationMessageFallbackToLogsOnError {
		return message
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var out bytes.Buffer
	last := runtime.LogOptions{Tail: new(int64(fallbackLines))}
	if err := e.a.cfg.Runtime.Logs(ctx, e.container.ID, last, &out, &out); err != nil {
		e.warn("read log for termination message", "container", e.name, "err", err)
	}
	return string(out.Bytes()[max(0, out.Len()-fallbackBytes):])
}

// reportCrash calls [Config.Crashed] if the container has crashed.
func (e exited) reportCrash(ctx context.Context, message string) {
	if e.a.cfg.Crashed == nil || !e.exit.crashed() {
		return
	}
	c := e.container
	end := status.Terminated(&c, message)
	crash := Crash{
		Pod: e.pod, ID: c.ID, Name: e.name, Image: c.Image, ExitCode: c.ExitCode,
		Reason: end.Reason, Message: cmp.Or(e.failed, end.Message), Started: c.Started, Stopped: c.Finished,
	}
	if e.exit.unhealthy && !e.exit.oom {
		crash.Reason = "Unhealthy"
	}
	call, cancel := context.WithTimeout(ctx, 5*time.Second) // the restart waits
	defer cancel()
	out := &tail.Buffer{Max: crashBytes}
	crash.LogErr = e.a.cfg.Runtime.Logs(call, c.ID, runtime.LogOptions{Tail: new(int64(crashLines))}, out, out)
	crash.Log = out.String()
	e.a.cfg.Crashed(ctx, crash)
}
