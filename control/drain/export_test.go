package drain

import (
	"context"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Prepare has the replicated volumes of pods copied to a node that can take them, before the pods are evicted. It says
// why some must not be evicted yet, also with an error, and is called until none waits. A pod that no node can take
// does not wait for a copy. state has the pods of all nodes. It takes no lock.
func (s Scope) Prepare(ctx context.Context, api kubernetes.Interface, state State, pods []types.UID) (
	waits map[types.UID]string, failures error) {
	waits = map[types.UID]string{}
	return waits, executor.Once(ctx, api, func(ctx context.Context, run *executor.Run) error {
		_, err := s.copyAhead(ctx, run, state, pods, waits)
		return err
	})
}

// CallOff ends the moves of the volumes that some pods still use, after a drain that has not evicted these.
func (s Scope) CallOff(ctx context.Context, api kubernetes.Interface, state State, pods []types.UID) error {
	return executor.Once(ctx, api, func(ctx context.Context, run *executor.Run) error { return s.callOff(ctx, run, state, pods) })
}
