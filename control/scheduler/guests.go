package scheduler

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const guestsName = "NetworkOwner"

// guests is the plugin that keeps a guest from the nodes that its owner is leaving. A pod affinity also matches a pod
// that is terminating, and a guest that went there would hold the volumes that are to move with the owner.
type guests struct{}

var _ interface {
	fwk.FilterPlugin
	fwk.EnqueueExtensions
} = guests{}

func newGuests(context.Context, runtime.Object, fwk.Handle) (fwk.Plugin, error) { return guests{}, nil }

// Name implements fwk.Plugin.
func (guests) Name() string { return guestsName }

// Filter implements fwk.FilterPlugin.
func (guests) Filter(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) *fwk.Status {
	owns := func(other fwk.PodInfo) bool { return active(other.GetPod()) && podoptions.Joins(pod, other.GetPod()) }
	if podoptions.IsGuest(pod) && !slices.ContainsFunc(node.GetPods(), owns) {
		return fwk.NewStatus(fwk.UnschedulableAndUnresolvable, "node(s) do not have the pod whose network it joins")
	}
	return nil
}

// EventsToRegister implements fwk.EnqueueExtensions.
func (guests) EventsToRegister(context.Context) ([]fwk.ClusterEventWithHint, error) {
	placed := fwk.ClusterEvent{Resource: fwk.AssignedPod, ActionType: fwk.Add | fwk.UpdatePodLabel}
	return []fwk.ClusterEventWithHint{{Event: placed}}, nil
}
