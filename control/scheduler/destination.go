package scheduler

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	corelisters "k8s.io/client-go/listers/core/v1"
	fwk "k8s.io/kube-scheduler/framework"

	"github.com/rundigitalplatform/rookery/control/rebalance"
)

const (
	destinationName = "RebalanceDestination"
	// destinationWeight is more than that of Kubernetes' plugins together, and less than localityWeight.
	destinationWeight = 40
)

// destination is the plugin that puts the replacement of a pod which was stopped for a move on the planned node.
// It scores and does not filter: if that node cannot take the pod after all, another does.
type destination struct {
	states corelisters.ConfigMapNamespaceLister
}

var _ fwk.ScorePlugin = destination{}

func newDestination(_ context.Context, _ runtime.Object, h fwk.Handle) (fwk.Plugin, error) {
	return destination{h.SharedInformerFactory().Core().V1().ConfigMaps().Lister().ConfigMaps(rebalance.StateNamespace)}, nil
}

// Name implements fwk.Plugin.
func (destination) Name() string { return destinationName }

// Score implements fwk.ScorePlugin.
func (d destination) Score(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) (int64, *fwk.Status) {
	stored, _ := d.states.Get(rebalance.StateName) // nil: nothing has moved yet
	state, _ := rebalance.ReadState(stored)        // the controller tells of a damaged one
	if move := state.Active; move != nil && move.To == node.Node().Name && move.Steers(pod) {
		return fwk.MaxScore, nil
	}
	return 0, nil
}

// ScoreExtensions implements fwk.ScorePlugin.
func (destination) ScoreExtensions() fwk.ScoreExtensions { return nil }
