package rebuild

import (
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// The store's keys of pods, ResourceClaims and ResourceSlices begin with these.
const (
	pods           = "/registry/pods/"
	resourceClaims = "/registry/resource.k8s.io/resourceclaims/"
	resourceSlices = "/registry/resource.k8s.io/resourceslices/"
)

// withoutDevices forgets the devices of the machines that were lost: what drivers have published about them is nil,
// claims are deallocated, and their pods are scheduled again, since only the scheduler allocates.
func withoutDevices(kv *raftstore.KV) (*raftstore.KV, error) {
	if !slices.ContainsFunc([]string{pods, resourceClaims, resourceSlices}, func(prefix string) bool {
		return strings.HasPrefix(kv.Key, prefix)
	}) {
		return kv, nil
	}
	obj, kind, err := scheme.Codecs.UniversalDeserializer().Decode(kv.Value, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("restore %s: %w", kv.Key, err)
	}
	switch o := obj.(type) {
	case *resourcev1.ResourceSlice:
		if o.Spec.NodeName == nil { // it is of no machine, and a person may have written it
			return kv, nil
		}
		return nil, nil
	case *resourcev1.ResourceClaim:
		if metav1.HasAnnotation(o.ObjectMeta, resourcev1.ExtendedResourceClaimAnnotation) { // made for one node
			return nil, nil
		}
		o.Status = resourcev1.ResourceClaimStatus{}
	case *v1.Pod:
		if !deviceclaims.Any(o) || o.DeletionTimestamp != nil || podutil.IsPodTerminal(o) {
			return kv, nil
		}
		o.Spec.NodeName = ""
		o.Status = v1.PodStatus{Phase: v1.PodPending, QOSClass: o.Status.QOSClass, ResourceClaimStatuses: o.Status.ResourceClaimStatuses}
	}
	return replaced(kv, obj, kind.GroupVersion())
}
