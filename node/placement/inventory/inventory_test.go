package inventory

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/node/placement"
)

func parse[T any](t *testing.T, format string, args ...any) *T {
	t.Helper()
	obj := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), obj); err != nil {
		t.Fatal(err)
	}
	return obj
}

// h1 has three large devices, which are in use; h2 has a large one, h3 a small one, and h4 a large one with a taint.
func TestWhereClaimsFit(t *testing.T) {
	objects := []runtime.Object{
		parse[resourcev1.DeviceClass](t, `{metadata: {name: large}, spec: {selectors: [{cel: {expression: 'device.attributes["a.com"].large'}}]}}`),
		parse[resourcev1.DeviceTaintRule](t, `{metadata: {name: r}, spec: {deviceSelector: {pool: h4}, taint: {key: k, effect: NoSchedule}}}`),
	}
	var nodes []*v1.Node
	for node, devices := range map[string]string{"h1": "a b c", "h2": "a", "h3": "a", "h4": "a"} {
		nodes = append(nodes, parse[v1.Node](t, `{metadata: {name: %s}, status: {allocatable: {pods: 9}}}`, node))
		slice := parse[resourcev1.ResourceSlice](t, `{metadata: {name: %[1]s}, spec: {driver: a.com, nodeName: %[1]s,
  pool: {name: %[1]s, generation: 1, resourceSliceCount: 1}}}`, node)
		for name := range strings.FieldsSeq(devices) {
			slice.Spec.Devices = append(slice.Spec.Devices,
				*parse[resourcev1.Device](t, `{name: %s, attributes: {large: {bool: %v}}}`, name, node != "h3"))
		}
		objects = append(objects, slice)
	}
	for claim, users := range map[string]string{"a": "{uid: alone}", "b": "{uid: one}, {uid: two}", "c": "{uid: extended}"} {
		objects = append(objects, parse[resourcev1.ResourceClaim](t, `{metadata: {name: %[1]s},
  spec: {devices: {requests: [{name: r, exactly: {deviceClassName: large, allocationMode: ExactCount, count: 1}}]}},
  status: {reservedFor: [%[2]s], allocation: {devices: {results: [{request: r, driver: a.com, pool: h1, device: %[1]s}]},
    nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [h1]}]}]}}}}`, claim, users))
	}
	pod := func(name, claim string) *v1.Pod {
		return parse[v1.Pod](t, `{metadata: {name: %[1]s, uid: %[1]s}, spec: {nodeName: h1, resourceClaims: [{name: c, resourceClaimName: %s}]}}`, name, claim)
	}
	alone, one, two := pod("alone", "a"), pod("one", "b"), pod("two", "b")
	extended := parse[v1.Pod](t, `{metadata: {name: extended, uid: extended},
  spec: {nodeName: h1, containers: [{name: c, resources: {requests: {a.com/gpu: 1}}}]}, status: {extendedResourceClaimStatus:
    {resourceClaimName: c, requestMappings: [{containerName: c, resourceName: a.com/gpu, requestName: r}]}}}`)
	pods, client := []*v1.Pod{alone, one, two, extended}, fake.NewSimpleClientset(objects...)
	if none, err := Read(t.Context(), client.ResourceV1(), []*v1.Pod{{}}); none != nil || err != nil || len(client.Actions()) > 0 {
		t.Errorf("without claims: %v, %v after %v", none, err, client.Actions())
	}
	devices, err := Read(t.Context(), client.ResourceV1(), pods)
	if err != nil {
		t.Fatal(err)
	}
	fits := func(site *placement.Site, pod *v1.Pod, node, want string) {
		t.Helper()
		if got := fmt.Sprint(site.Fits(pod, node)); !strings.HasPrefix(got, want) {
			t.Errorf("%s on %s: %s, want %s", pod.Name, node, got, want)
		}
	}
	fits(placement.NewSite(nodes, pods), alone, "h2", "is not known to have devices")
	site := placement.NewSite(nodes, pods).WithDevices(devices)
	fits(site, alone, "h1", "<nil>")
	fits(site, alone, "h2", "<nil>")
	fits(site, alone, "h3", "has no device")
	fits(site, alone, "h4", "has no device")
	fits(site, extended, "h2", "<nil>")
	fits(site, extended, "h3", "has no device")
	fits(site, pod("new", "unknown"), "h2", "would not find")
	fits(site, one, "h2", "cannot reach the devices of the ResourceClaim b")

	rest := site.Without("h1")
	fits(rest, one, "h2", "<nil>")
	rest.Move(one, "h2")
	fits(rest, two, "h2", "<nil>")
	fits(rest, alone, "h2", "has no free device")
	fits(site, alone, "h2", "<nil>")
}
