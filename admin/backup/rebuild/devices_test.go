package rebuild

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestDevicesAreAllocatedAnew(t *testing.T) {
	const (
		slice   = "apiVersion: resource.k8s.io/v1\nkind: ResourceSlice\n"
		claim   = "apiVersion: resource.k8s.io/v1\nkind: ResourceClaim\n"
		pod     = "apiVersion: v1\nkind: Pod\n"
		bound   = pod + "spec: {nodeName: h1, resourceClaims: [{name: c}]}\n"
		ofClaim = "resourceClaimStatuses: [{name: c, resourceClaimName: x}]"
	)
	decode := func(text []byte) runtime.Object {
		obj, _, err := scheme.Codecs.UniversalDeserializer().Decode(text, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return obj
	}
	for _, c := range []struct{ prefix, was, want string }{
		{resourceSlices, slice + "spec: {nodeName: h1}", ""},
		{resourceSlices, slice + "spec: {allNodes: true}", slice + "spec: {allNodes: true}"},
		{resourceClaims, claim + "status: {allocation: {}, reservedFor: [{name: p}]}", claim},
		{resourceClaims, claim + "metadata: {annotations: {resource.kubernetes.io/extended-resource-claim: 'true'}}", ""},
		{pods, bound + "status: {phase: Running, podIP: 10.0.0.1, " + ofClaim + "}",
			pod + "spec: {resourceClaims: [{name: c}]}\nstatus: {phase: Pending, " + ofClaim + "}"},
		{pods, bound + "status: {phase: Succeeded}", bound + "status: {phase: Succeeded}"},
		{pods, pod + "spec: {nodeName: h1}", pod + "spec: {nodeName: h1}"},
	} {
		was := decode([]byte(c.was))
		kv, err := replaced(&raftstore.KV{Key: c.prefix + "x"}, was, was.GetObjectKind().GroupVersionKind().GroupVersion())
		if err == nil {
			kv, err = withoutDevices(kv)
		}
		if err != nil || (kv == nil) != (c.want == "") {
			t.Errorf("%s became %v, %v", c.was, kv, err)
		} else if kv != nil && !equality.Semantic.DeepEqual(decode(kv.Value), decode([]byte(c.want))) {
			t.Errorf("%s became %v", c.was, decode(kv.Value))
		}
	}
}
