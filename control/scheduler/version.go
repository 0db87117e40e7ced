package scheduler

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"

	rules "github.com/rundigitalplatform/rookery/node/placement"
)

const versionName = "PeerVersion"

// version is the plugin that keeps pods with options from the peers that would ignore them.
type version struct{}

var _ interface {
	fwk.FilterPlugin
	fwk.EnqueueExtensions
} = version{}

func newVersion(context.Context, runtime.Object, fwk.Handle) (fwk.Plugin, error) {
	return version{}, nil
}

// Name implements fwk.Plugin.
func (version) Name() string { return versionName }

// Filter implements fwk.FilterPlugin.
func (version) Filter(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) *fwk.Status {
	if rules.IgnoresOptions(pod, node.Node()) {
		return fwk.NewStatus(fwk.UnschedulableAndUnresolvable, "node(s) run a version of Rookery that is too old for the pod")
	}
	return nil
}

// EventsToRegister implements fwk.EnqueueExtensions.
func (version) EventsToRegister(context.Context) ([]fwk.ClusterEventWithHint, error) {
	upgraded := fwk.ClusterEvent{Resource: fwk.Node, ActionType: fwk.Add | fwk.UpdateNodeDeclaredFeature}
	return []fwk.ClusterEventWithHint{{Event: upgraded}}, nil
}
