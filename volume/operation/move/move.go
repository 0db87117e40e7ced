// Package move has the plan that moves a replicated volume to another peer, with the pods that use it and their other
// replicated volumes. It waits until the copies there are in sync, and only then evicts the pods; the peers hand the data
// over (volume/lifecycle). Package peer/routes/storage submits it as an operation.
package move

import (
	"context"
	"io"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Move is the move of one claim's volume. All exported fields are required.
type Move struct {
	API              kubernetes.Interface
	Out              io.Writer // is told each step, for a person
	Namespace, Claim string
	To               string // the peer
	// Scrub has a peer read and mend what it has of some volumes. nil: the target's copies are taken unread.
	Scrub func(ctx context.Context, peer string, volumes ...string) (inventory.Scrub, error)
}

// Run moves the volume in the caller's process, without a lock, and returns when it is on the other peer. If it fails or
// ctx ends, the move is called off as far as that is still possible, and the error says where the volumes are. It needs
// no deadline: it fails when a transfer does, or a peer is away.
func (m *Move) Run(ctx context.Context) error {
	return executor.Execute(ctx, executor.Unstored(m.Out), m.Steps())
}

// Steps returns the plan of one run, for the daemon. It does not need Out.
func (m *Move) Steps() executor.Plan {
	s := &steps{Move: m}
	return executor.Plan{
		API: m.API, Lock: s.lock, CopyAhead: s.catchUp, StopPods: s.evict, Commit: s.arrive, Release: s.release,
	}
}

// Retarget changes the peer that a PersistentVolume is to move to, by compare-and-set and without a lock; "" is none. A
// new target is refused while the volume is busy with anything else, and another's target is never removed.
func Retarget(ctx context.Context, api kubernetes.Interface, name, from, to string) error {
	return executor.Once(ctx, api, func(ctx context.Context, run *executor.Run) error {
		return run.Retarget(ctx, name, from, to)
	})
}
