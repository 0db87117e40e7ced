package move

import (
	"context"
	"io"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Run moves the volume in the caller's process, without a lock, and returns when it is on the other peer. If it fails or
// ctx ends, the move is called off as far as that is still possible, and the error says where the volumes are. It needs
// no deadline: it fails when a transfer does, or a peer is away.
func (m *Move) Run(ctx context.Context, out io.Writer) error {
	return executor.Execute(ctx, executor.Unstored(out), m.Steps())
}

// Retarget changes the peer that a PersistentVolume is to move to, by compare-and-set and without a lock; "" is none. A
// new target is refused while the volume is busy with anything else, and another's target is never removed.
func Retarget(ctx context.Context, api kubernetes.Interface, name, from, to string) error {
	return executor.Once(ctx, api, func(ctx context.Context, run *executor.Run) error {
		return run.Retarget(ctx, name, from, to)
	})
}
