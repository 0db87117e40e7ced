package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/localfiles"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/stream"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Handler serves a kubelet's streaming endpoints for the pods of this peer:
// /containerLogs, /exec, /attach and /portForward; what they use, see [usage.Handler];
// what is left of stopped ones (stopped.go); and what else people ask a kubelet for (kubelet.go).
// It answers from local knowledge only, on an island too. The caller decides who may use it.
func (a *Agent) Handler() http.Handler {
	mux := http.NewServeMux()
	streaming, used := stream.Handler(streams{a}, a.cfg.Runtime, a.log), usage.Handler(a.usage, a.cfg.Name, a.log)
	for _, path := range []string{"/containerLogs/", "/exec/", "/attach/", "/portForward/"} {
		mux.Handle(path, streaming)
	}
	for _, path := range []string{"/usage/", "/stats/summary", "/metrics/resource", "/metrics/cadvisor"} {
		mux.Handle(path, used)
	}
	a.stopped(mux)
	a.signals(mux)
	mux.HandleFunc("GET /top/{namespace}/{pod}/{container}", a.onContainer(top))
	mux.HandleFunc("GET /counters/{namespace}/{pod}/{container}", a.streamStats)
	mux.HandleFunc("POST /commit/{namespace}/{pod}/{container}", a.onContainer(commit))
	mux.HandleFunc("GET "+localfiles.Route+"/{namespace}/{pod}", a.onContainer(written))
	a.kubelet(mux)
	return mux
}

// streams is stream.Pods.
type streams struct{ a *Agent }

// find returns the pod of that name, or nil. One that was removed from the API and is being
// torn down is meant only while there is no other.
func (s streams) find(namespace, name string) *worker {
	var removed *worker
	for w, snap := range s.a.snapshots() {
		switch {
		case snap.pod.Namespace != namespace || snap.pod.Name != name:
		case snap.gone:
			removed = w
		default:
			return w
		}
	}
	return removed
}

// Has implements stream.Pods.
func (s streams) Has(namespace, pod string) bool { return s.find(namespace, pod) != nil }

// Container implements stream.Pods.
func (s streams) Container(namespace, pod, name string, previous bool) (stream.Container, error) {
	w := s.find(namespace, pod)
	if w == nil {
		return stream.Container{}, &stream.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("pod %q is not on this peer", pod)}
	}
	if name == "" {
		name = w.snapshot().pod.Spec.Containers[0].Name
	}
	if holder, found := w.holder(name); found {
		return stream.Container{ID: holder.ID}, nil
	}
	snap := w.snapshot()
	c := spec.Find(snap.pod, name)
	if c == nil {
		return stream.Container{}, &stream.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("container %q not found in pod %q", name, pod)}
	}
	actual, reported := snap.newest(name), containerStatus(snap.status, name)
	if previous && !isLastState(reported, actual) {
		if actual = plan.Previous(snap.sandbox, name); actual == nil {
			return stream.Container{}, &stream.Error{Status: http.StatusBadRequest,
				Message: fmt.Sprintf("previous terminated container %q in pod %q not found", name, pod)}
		}
	}
	if actual != nil && actual.State == runtime.Created { // until it starts, the attempt before it is the last one
		actual = plan.Previous(snap.sandbox, name)
	}
	if actual == nil || actual.State == runtime.Created {
		if m := snap.containers[name]; m.stays || m.halted { // it could not start, or has ended on another peer
			return stream.Container{}, nil
		}
		return stream.Container{}, &stream.Error{Status: http.StatusBadRequest,
			Message: fmt.Sprintf("container %q in pod %q is waiting to start: %s", name, pod, waitingReason(reported))}
	}
	return stream.Container{
		ID: actual.ID, Running: actual.State == runtime.Running, TTY: c.TTY, Stdin: c.Stdin,
		Exec: func(command []string) (runtime.ExecOptions, error) {
			if s.a.cfg.paused(snap.pod, time.Now()) {
				return runtime.ExecOptions{}, fmt.Errorf("pod %s is paused until its peer has a quorum again: see `rookery status`", pod)
			}
			if actual.Paused {
				return runtime.ExecOptions{}, fmt.Errorf("container %s is paused: unpause it first", name)
			}
			run, err := spec.Exec(snap.pod, snap.options, c, command)
			if err == nil && len(run.Command) < len(command) && run.Command[0] == carried.FileTools { // only with options
				run.Program = s.a.cfg.FileTools
			}
			return run, err
		},
	}, nil
}

// isLastState reports whether a container's status has an attempt as its lastState, which is what kubelet means by the
// previous log. During a crash loop's backoff that is the newest attempt. Both may be nil.
func isLastState(status *v1.ContainerStatus, attempt *runtime.Container) bool {
	return attempt != nil && status != nil && status.LastTerminationState.Terminated != nil &&
		status.LastTerminationState.Terminated.ContainerID == "podman://"+attempt.ID
}

// waitingReason returns why a container waits, from its status, which may be nil.
func waitingReason(status *v1.ContainerStatus) string {
	switch {
	case status == nil || status.State.Waiting == nil:
		return "ContainerCreating"
	case status.State.Waiting.Message == "":
		return status.State.Waiting.Reason
	}
	return status.State.Waiting.Reason + ": " + status.State.Waiting.Message
}

// Dial implements stream.Pods. It connects inside the pod's network namespace, so
// that programs listening on its loopback, of IPv4 or of IPv6, are reached as kubectl's
// users expect.
func (s streams) Dial(ctx context.Context, namespace, pod string, port int32) (net.Conn, error) {
	w := s.find(namespace, pod)
	if w == nil {
		return nil, fmt.Errorf("pod %s/%s is not on this peer", namespace, pod)
	}
	snap := w.snapshot()
	sandbox, host := snap.sandbox, snap.pod.Spec.HostNetwork
	dial := func(address string) (net.Conn, error) { return dialIn(ctx, sandbox, address) }
	switch {
	case host:
		dial = func(address string) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", address) }
	case sandbox == nil || !sandbox.Running:
		return nil, fmt.Errorf("pod %s/%s is not running", namespace, pod)
	}
	conn, err := dial(net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err == nil {
		return conn, nil
	}
	if conn, err6 := dial(net.JoinHostPort("::1", strconv.Itoa(int(port)))); err6 == nil {
		return conn, nil
	}
	return nil, err // the pod may have no IPv6 at all: what IPv4 said tells more
}
