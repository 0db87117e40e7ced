// Package inventory tells package placement where the ResourceClaims of a pod could be allocated. It asks the allocator
// that the scheduler asks.
package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/dynamicresources"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/feature"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/node/placement"
)

const (
	// searchTime bounds one allocation, which tries every combination of devices before it says no.
	searchTime = 2 * time.Second
	// expressions is how many stay compiled; as in the scheduler.
	expressions = 10
)

// inventory is a site's devices and claims. It is never changed.
type inventory struct {
	claims   map[types.NamespacedName]*resourcev1.ResourceClaim
	slices   []*resourcev1.ResourceSlice // with the taints of rules
	classes  classes
	features structured.Features
	compiled *cel.Cache
}

// Read lists what the peer's own state has, so it needs no quorum. If none of the pods has claims it asks nothing, and
// returns nil.
func Read(ctx context.Context, api typedresource.ResourceV1Interface, pods []*v1.Pod) (placement.Devices, error) {
	if !slices.ContainsFunc(pods, deviceclaims.Any) {
		return nil, nil
	}
	local := metav1.ListOptions{ResourceVersion: "0"}
	claims, err1 := api.ResourceClaims(metav1.NamespaceAll).List(ctx, local)
	published, err2 := api.ResourceSlices().List(ctx, local)
	defined, err3 := api.DeviceClasses().List(ctx, local)
	rules, err4 := api.DeviceTaintRules().List(ctx, local)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return nil, fmt.Errorf("read devices and their claims: %w", err)
	}
	features := dynamicresources.AllocatorFeatures(feature.NewSchedulerFeaturesFromGates(utilfeature.DefaultFeatureGate))
	in := inventory{
		claims: map[types.NamespacedName]*resourcev1.ResourceClaim{}, features: features,
		compiled: cel.NewCache(expressions, cel.Features{
			EnableConsumableCapacity: features.ConsumableCapacity, EnableListTypeAttributes: features.ListTypeAttributes,
		}),
	}
	for _, claim := range claims.Items {
		in.claims[keyOf(&claim)] = &claim
	}
	for _, class := range defined.Items {
		in.classes = append(in.classes, &class)
	}
	for _, slice := range published.Items {
		taint(&slice.Spec, rules.Items)
		in.slices = append(in.slices, &slice)
	}
	return in, nil
}

func keyOf(claim *resourcev1.ResourceClaim) types.NamespacedName {
	return types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}
}

// taint gives devices the taints of the rules that select them.
func taint(slice *resourcev1.ResourceSliceSpec, rules []resourcev1.DeviceTaintRule) {
	is := func(selected *string, name string) bool { return selected == nil || *selected == name }
	for _, rule := range rules {
		for i, d := range slice.Devices {
			s := rule.Spec.DeviceSelector
			if s != nil && is(s.Driver, slice.Driver) && is(s.Pool, slice.Pool.Name) && is(s.Device, d.Name) {
				slice.Devices[i].Taints = append(d.Taints, rule.Spec.Taint)
			}
		}
	}
}

// Allocate implements [placement.Devices].
func (in inventory) Allocate(pod *v1.Pod, node *v1.Node, stays func(types.UID) bool) (placement.Devices, error) {
	refs, err := deviceclaims.Of(pod)
	if err != nil {
		return nil, errors.New("cannot allocate its ResourceClaims before they are made")
	}
	in.claims = maps.Clone(in.claims)
	var anew []*resourcev1.ResourceClaim
	for _, ref := range refs {
		old := in.claims[types.NamespacedName{Namespace: pod.Namespace, Name: ref.Name}]
		if old == nil {
			return nil, fmt.Errorf("would not find the ResourceClaim %s", ref.Name)
		}
		claim := old.DeepCopy()
		in.claims[keyOf(claim)] = claim
		shared := slices.ContainsFunc(old.Status.ReservedFor, func(user resourcev1.ResourceClaimConsumerReference) bool {
			return user.UID != pod.UID && stays(user.UID)
		})
		switch allocation := old.Status.Allocation; {
		case !shared || allocation == nil:
			claim.Status = resourcev1.ResourceClaimStatus{}
			if !slices.ContainsFunc(anew, func(other *resourcev1.ResourceClaim) bool { return other.Name == claim.Name }) {
				anew = append(anew, claim)
			}
		case !reaches(node, allocation):
			return nil, fmt.Errorf("cannot reach the devices of the ResourceClaim %s, which other pods use", ref.Name)
		}
		claim.Status.ReservedFor = append(claim.Status.ReservedFor, resourcev1.ResourceClaimConsumerReference{UID: pod.UID})
	}
	if len(anew) == 0 {
		return in, nil
	}
	found, err := in.search(node, anew, allocated(in.claims))
	if err != nil {
		return nil, err
	}
	if found == nil {
		if found, err = in.search(node, anew, allocated(nil)); found == nil {
			return nil, cmp.Or(err, deviceclaims.ErrNoDevice)
		}
		return nil, errors.New("has no free device for its ResourceClaims")
	}
	for i, claim := range anew {
		in.claims[keyOf(claim)].Status.Allocation = &found[i]
	}
	return in, nil
}

// reaches tells whether a node can use allocated devices. A selector that cannot be parsed takes none.
func reaches(node *v1.Node, allocation *resourcev1.AllocationResult) bool {
	matches, err := corehelpers.MatchNodeSelectorTerms(node, allocation.NodeSelector)
	return allocation.NodeSelector == nil || matches && err == nil
}

// search returns an allocation for each claim; nil: there is none. The error reads after the node's name.
func (in inventory) search(node *v1.Node, claims []*resourcev1.ResourceClaim, taken structured.AllocatedState) (
	found []resourcev1.AllocationResult, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), searchTime)
	defer cancel()
	allocator, err := structured.NewAllocator(ctx, in.features, taken, in.classes, in.slices, in.compiled)
	if err == nil {
		found, err = allocator.Allocate(ctx, node, claims)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot allocate its ResourceClaims: %w", err)
	}
	return found, nil
}

// allocated is what claims have, counted as the scheduler does.
func allocated(claims map[types.NamespacedName]*resourcev1.ResourceClaim) structured.AllocatedState {
	s := structured.AllocatedState{
		AllocatedDevices: sets.New[structured.DeviceID](), AllocatedSharedDeviceIDs: sets.New[structured.SharedDeviceID](),
		AggregatedCapacity: structured.NewConsumedCapacityCollection(),
	}
	for _, claim := range claims {
		for _, r := range ptr.Deref(claim.Status.Allocation, resourcev1.AllocationResult{}).Devices.Results {
			switch id := structured.MakeDeviceID(r.Driver, r.Pool, r.Device); {
			case ptr.Deref(r.AdminAccess, false):
			case r.ShareID == nil:
				s.AllocatedDevices.Insert(id)
			default:
				s.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, r.ShareID))
				s.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, r.ConsumedCapacity))
			}
		}
	}
	return s
}

// classes is a [structured.DeviceClassLister].
type classes []*resourcev1.DeviceClass

func (all classes) List() ([]*resourcev1.DeviceClass, error) { return all, nil }

func (all classes) Get(name string) (*resourcev1.DeviceClass, error) {
	if i := slices.IndexFunc(all, func(class *resourcev1.DeviceClass) bool { return class.Name == name }); i >= 0 {
		return all[i], nil
	}
	return nil, errors.New("it does not exist")
}
