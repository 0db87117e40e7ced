package controller

import (
	"context"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	typeddiscoveryv1 "k8s.io/client-go/kubernetes/typed/discovery/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
)

// seenSlices has a write of an EndpointSlice last until the informer shows it. Else, at the next change of a pod,
// Kubernetes' controller finds its cache out of date and looks again after a second at the earliest: for so long, a pod that
// is ready gets no connections, and one that ends gets them still.
type seenSlices struct {
	kubernetes.Interface
	lister discoverylisters.EndpointSliceLister
}

// seenWithin is when a write counts as done whatever the informer shows: Kubernetes' controller copes with that.
const seenWithin = time.Second

func (s seenSlices) DiscoveryV1() typeddiscoveryv1.DiscoveryV1Interface {
	return seenDiscovery{s.Interface.DiscoveryV1(), s.lister}
}

type seenDiscovery struct {
	typeddiscoveryv1.DiscoveryV1Interface
	lister discoverylisters.EndpointSliceLister
}

func (s seenDiscovery) EndpointSlices(namespace string) typeddiscoveryv1.EndpointSliceInterface {
	return seenNamespace{s.DiscoveryV1Interface.EndpointSlices(namespace), s.lister.EndpointSlices(namespace)}
}

type seenNamespace struct {
	typeddiscoveryv1.EndpointSliceInterface
	lister discoverylisters.EndpointSliceNamespaceLister
}

func (s seenNamespace) Create(ctx context.Context, slice *discoveryv1.EndpointSlice, o metav1.CreateOptions) (*discoveryv1.EndpointSlice, error) {
	out, err := s.EndpointSliceInterface.Create(ctx, slice, o)
	return s.seen(ctx, out, err)
}

func (s seenNamespace) Update(ctx context.Context, slice *discoveryv1.EndpointSlice, o metav1.UpdateOptions) (*discoveryv1.EndpointSlice, error) {
	out, err := s.EndpointSliceInterface.Update(ctx, slice, o)
	return s.seen(ctx, out, err)
}

func (s seenNamespace) seen(ctx context.Context, written *discoveryv1.EndpointSlice, err error) (*discoveryv1.EndpointSlice, error) {
	if err != nil {
		return written, err
	}
	// That time is up is no error: the slice is written.
	_ = wait.PollUntilContextTimeout(ctx, 2*time.Millisecond, seenWithin, true, func(context.Context) (bool, error) {
		have, err := s.lister.Get(written.Name)
		return err == nil && (have.UID != written.UID || have.Generation >= written.Generation), nil
	})
	return written, nil
}
