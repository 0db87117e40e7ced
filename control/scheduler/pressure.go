package scheduler

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"

	rules "github.com/rundigitalplatform/rookery/node/placement"
)

const (
	pressureName = "ResourcePressure"
	// pressureWeight is more than all other plugins together, so that an evicted pod's successor leaves even its volume's peer.
	pressureWeight = 200
)

// pressure is the plugin that makes a node under resource pressure the last choice. It is no filter: a pod that no
// other node suits runs there. So does one whose writable layer waits there, since it would lose those files.
type pressure struct{ layers layers }

var _ fwk.ScorePlugin = pressure{}

func newPressure(_ context.Context, _ runtime.Object, h fwk.Handle) (fwk.Plugin, error) {
	return pressure{layers{h.SharedInformerFactory().Apps().V1().Deployments().Lister()}}, nil
}

// Name implements fwk.Plugin.
func (pressure) Name() string { return pressureName }

// Score implements fwk.ScorePlugin.
func (p pressure) Score(ctx context.Context, state fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) (int64, *fwk.Status) {
	if !rules.UnderPressure(node.Node()) {
		return fwk.MaxScore, nil
	}
	return p.layers.Score(ctx, state, pod, node)
}

// ScoreExtensions implements fwk.ScorePlugin.
func (pressure) ScoreExtensions() fwk.ScoreExtensions { return nil }
