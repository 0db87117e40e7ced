package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	fwk "k8s.io/kube-scheduler/framework"
)

const taintedClaimsName = "TaintedClaims"

// taintedClaims is the plugin that has a pod wait until others have left a ResourceClaim whose device evicts its pods.
// Kubernetes' scheduler looks at taints only when it allocates. It would give the claim to each successor of an evicted
// pod before that one is gone, so that the claim never gets another device.
type taintedClaims struct{ devices fwk.SharedDRAManager }

var _ interface {
	fwk.FilterPlugin
	fwk.EnqueueExtensions
} = taintedClaims{}

func newTaintedClaims(_ context.Context, _ runtime.Object, h fwk.Handle) (fwk.Plugin, error) {
	return taintedClaims{h.SharedDRAManager()}, nil
}

// Name implements fwk.Plugin.
func (taintedClaims) Name() string { return taintedClaimsName }

// Filter implements fwk.FilterPlugin. Claims from templates are not shared.
func (t taintedClaims) Filter(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, _ fwk.NodeInfo) *fwk.Status {
	for _, ref := range pod.Spec.ResourceClaims {
		if ref.ResourceClaimName == nil {
			continue
		}
		claim, err := t.devices.ResourceClaims().Get(pod.Namespace, *ref.ResourceClaimName)
		if err != nil {
			return fwk.AsStatus(err)
		}
		other := func(user resourcev1.ResourceClaimConsumerReference) bool { return user.UID != pod.UID }
		if claim.Status.Allocation == nil || !slices.ContainsFunc(claim.Status.ReservedFor, other) {
			continue // only the end of a pod deallocates a claim
		}
		published, err := t.devices.ResourceSlices().ListWithDeviceTaintRules()
		if err != nil {
			return fwk.AsStatus(err)
		}
		if evicts(claim.Status.Allocation, published, time.Now()) {
			return fwk.NewStatus(fwk.UnschedulableAndUnresolvable,
				fmt.Sprintf("node(s) wait for other pods to leave the tainted device of ResourceClaim %s", claim.Name))
		}
	}
	return nil
}

// EventsToRegister implements fwk.EnqueueExtensions. A rule's taints come and go as changes of slices.
func (taintedClaims) EventsToRegister(context.Context) ([]fwk.ClusterEventWithHint, error) {
	return []fwk.ClusterEventWithHint{
		{Event: fwk.ClusterEvent{Resource: fwk.ResourceClaim, ActionType: fwk.Add | fwk.Update}},
		{Event: fwk.ClusterEvent{Resource: fwk.ResourceSlice, ActionType: fwk.Update | fwk.Delete}},
	}, nil
}

// evicts is whether a pod with these devices would be evicted at once.
func evicts(allocation *resourcev1.AllocationResult, published []*resourcev1.ResourceSlice, now time.Time) bool {
	for _, used := range allocation.Devices.Results {
		due := func(taint resourcev1.DeviceTaint) bool {
			return taint.Effect == resourcev1.DeviceTaintEffectNoExecute && !tolerated(taint, used.Tolerations, now)
		}
		for _, slice := range published {
			if slice.Spec.Driver == used.Driver && slice.Spec.Pool.Name == used.Pool && slices.ContainsFunc(slice.Spec.Devices,
				func(d resourcev1.Device) bool { return d.Name == used.Device && slices.ContainsFunc(d.Taints, due) }) {
				return true
			}
		}
	}
	return false
}

// tolerated counts as Kubernetes' eviction does: a toleration needs the effect, and one without seconds beats those with.
func tolerated(taint resourcev1.DeviceTaint, tolerations []resourcev1.DeviceToleration, now time.Time) (is bool) {
	expired := false
	for _, t := range tolerations {
		if t.Effect != taint.Effect || !resourceclaim.ToleratesTaint(t, taint) {
			continue
		}
		if t.TolerationSeconds == nil {
			return true
		}
		is, expired = true, expired || taint.TimeAdded != nil && now.Sub(taint.TimeAdded.Time).Seconds() >= float64(*t.TolerationSeconds)
	}
	return is && !expired
}
