// Package move has the plan that moves a replicated volume to another peer, with the pods that use it and their other
// replicated volumes. It waits until the copies there are in sync, and only then evicts the pods; the peers hand the data
// over (volume/lifecycle). Package peer/routes/storage submits it as an operation.
package move

import (
	"context"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Move is the move of one claim's volume. All exported fields are required.
type Move struct {
	API              kubernetes.Interface
	Namespace, Claim string
	To               string // the peer
	// Scrub has a peer read and mend what it has of some volumes. nil: the target's copies are taken unread.
	Scrub func(ctx context.Context, peer string, volumes ...string) (inventory.Scrub, error)
}

// Steps returns the plan of one run, for the daemon.
func (m *Move) Steps() executor.Plan {
	s := &steps{Move: m}
	return executor.Plan{
		API: m.API, Lock: s.lock, CopyAhead: s.catchUp, StopPods: s.evict, Commit: s.arrive, Release: s.release,
	}
}
