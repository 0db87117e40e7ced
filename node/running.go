package node

import (
	"context"
	"errors"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Running is the counters of a container that runs.
type Running struct {
	Pod *v1.Pod
	ID  string
	runtime.Usage
	Adopted bool // a former daemon has started it
}

// Running reads the control groups of all containers; the engine is not asked. Pods whose counters cannot be read
// are left out, and are in the error.
func (a *Agent) Running(ctx context.Context) (all []Running, err error) {
	for _, snap := range a.snapshots() {
		sandbox := snap.sandbox
		if sandbox == nil || !sandbox.Running {
			continue
		}
		used, unread := a.cfg.Runtime.Usage(ctx, *sandbox)
		if unread != nil && !errors.Is(unread, runtime.ErrNotFound) {
			err = unread
		}
		for id, u := range used {
			all = append(all, Running{Pod: snap.pod, ID: id, Usage: u, Adopted: !snap.attempts[id].ours})
		}
	}
	return all, err
}

// Memory is how many bytes the machine has.
func (a *Agent) Memory() int64 { return a.node.memory() }
