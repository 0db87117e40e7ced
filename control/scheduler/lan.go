package scheduler

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	rules "github.com/rundigitalplatform/rookery/node/placement"
)

const (
	lanName = "LANAddress"
	// lanWeight outweighs free room and spreading, and leaves a pod with its volume.
	lanWeight = 10
)

// lan is the plugin for pods with an address on a LAN. It gives each address to one pod, on a peer of that LAN, and
// prefers wired peers. A pod that is terminating still has its address.
type lan struct{}

var _ interface {
	fwk.PreFilterPlugin
	fwk.FilterPlugin
	fwk.ScorePlugin
	fwk.EnqueueExtensions
} = lan{}

func newLAN(context.Context, runtime.Object, fwk.Handle) (fwk.Plugin, error) { return lan{}, nil }

// Name implements fwk.Plugin.
func (lan) Name() string { return lanName }

// PreFilter implements fwk.PreFilterPlugin.
func (lan) PreFilter(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, nodes []fwk.NodeInfo) (*fwk.PreFilterResult, *fwk.Status) {
	wanted := podoptions.LANAddresses(pod.Annotations)
	if len(wanted) == 0 {
		return nil, fwk.NewStatus(fwk.Skip)
	}
	for _, node := range nodes {
		for _, info := range node.GetPods() {
			if other := info.GetPod(); rules.HoldsAny(other, wanted).IsValid() {
				return nil, fwk.NewStatus(fwk.UnschedulableAndUnresolvable, fmt.Sprintf("pod %s/%s on %s has the address %s",
					other.Namespace, other.Name, other.Spec.NodeName, rules.HoldsAny(other, wanted)))
			}
		}
	}
	return nil, nil
}

// PreFilterExtensions implements fwk.PreFilterPlugin.
func (lan) PreFilterExtensions() fwk.PreFilterExtensions { return nil }

// Filter implements fwk.FilterPlugin.
func (lan) Filter(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) *fwk.Status {
	if _, err := rules.OnLANs(pod, node.Node()); err != nil {
		return fwk.NewStatus(fwk.UnschedulableAndUnresolvable, "node "+err.Error())
	}
	return nil
}

// Score implements fwk.ScorePlugin.
func (lan) Score(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) (int64, *fwk.Status) {
	if wireless, _ := rules.OnLANs(pod, node.Node()); wireless { // Filter has had the error
		return 0, nil
	}
	return fwk.MaxScore, nil
}

// ScoreExtensions implements fwk.ScorePlugin.
func (lan) ScoreExtensions() fwk.ScoreExtensions { return nil }

// EventsToRegister implements fwk.EnqueueExtensions.
func (lan) EventsToRegister(context.Context) ([]fwk.ClusterEventWithHint, error) {
	freed := fwk.ClusterEvent{Resource: fwk.AssignedPod, ActionType: fwk.Delete}
	connected := fwk.ClusterEvent{Resource: fwk.Node, ActionType: fwk.Add | fwk.UpdateNodeAnnotation}
	return []fwk.ClusterEventWithHint{{Event: freed}, {Event: connected}}, nil
}
