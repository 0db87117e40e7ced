package scheduler

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	fwk "k8s.io/kube-scheduler/framework"
	"sigs.k8s.io/yaml"
)

func TestWhichDevicesEvict(t *testing.T) {
	const broken = "{key: broken, effect: NoExecute, timeAdded: '2026-01-01T00:00:00Z'}"
	aMinuteLater := time.Date(2026, 1, 1, 0, 1, 0, 0, time.UTC)
	toleration := func(more string) string { return "{key: broken, operator: Exists, effect: NoExecute, " + more + "}" }
	for name, c := range map[string]struct {
		pool, device, taint, tolerations string
		want                             bool
	}{
		"tainted":              {"h1", "a", broken, "", true},
		"another device":       {"h1", "b", broken, "", false},
		"another pool":         {"h2", "a", broken, "", false},
		"only for new claims":  {"h1", "a", "{key: broken, effect: NoSchedule}", "", false},
		"tolerated":            {"h1", "a", broken, toleration(""), false},
		"for longer":           {"h1", "a", broken, toleration("tolerationSeconds: 61"), false},
		"no longer":            {"h1", "a", broken, toleration("tolerationSeconds: 60"), true},
		"the shorter one":      {"h1", "a", broken, toleration("tolerationSeconds: 9") + "," + toleration("tolerationSeconds: 99"), true},
		"and for ever":         {"h1", "a", broken, toleration("tolerationSeconds: 9") + "," + toleration(""), false},
		"another key":          {"h1", "a", broken, "{key: hot, operator: Exists, effect: NoExecute}", true},
		"tolerated, no effect": {"h1", "a", broken, "{key: broken, operator: Exists}", true},
	} {
		var site struct {
			Slice      resourcev1.ResourceSlice
			Allocation resourcev1.AllocationResult
		}
		if err := yaml.UnmarshalStrict(fmt.Appendf(nil, `
slice: {spec: {driver: a.com, pool: {name: h1}, devices: [{name: a, taints: [%s]}, {name: b}]}}
allocation: {devices: {results: [{driver: a.com, pool: %s, device: %s, tolerations: [%s]}]}}`,
			c.taint, c.pool, c.device, c.tolerations), &site); err != nil {
			t.Fatal(err)
		}
		if got := evicts(&site.Allocation, []*resourcev1.ResourceSlice{&site.Slice}, aMinuteLater); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// oneDevice is a cluster with one claim and one slice.
type oneDevice struct {
	fwk.SharedDRAManager
	fwk.ResourceClaimTracker
	Pod   corev1.Pod
	Claim resourcev1.ResourceClaim
	Slice resourcev1.ResourceSlice
}

func (d *oneDevice) ResourceClaims() fwk.ResourceClaimTracker { return d }
func (d *oneDevice) ResourceSlices() fwk.ResourceSliceLister  { return d }

func (d *oneDevice) Get(_, _ string) (*resourcev1.ResourceClaim, error) { return &d.Claim, nil }

func (d *oneDevice) ListWithDeviceTaintRules() ([]*resourcev1.ResourceSlice, error) {
	return []*resourcev1.ResourceSlice{&d.Slice}, nil
}

func TestAPodWaitsUntilOthersHaveLeftATaintedClaim(t *testing.T) {
	for name, c := range map[string]struct {
		ref, device, users string
		want               fwk.Code
	}{
		"another pod has it": {"resourceClaimName", "a", "{uid: old}", fwk.UnschedulableAndUnresolvable},
		"both have it":       {"resourceClaimName", "a", "{uid: new}, {uid: old}", fwk.UnschedulableAndUnresolvable},
		"only this one":      {"resourceClaimName", "a", "{uid: new}", fwk.Success},
		"nobody":             {"resourceClaimName", "a", "", fwk.Success},
		"a sound device":     {"resourceClaimName", "b", "{uid: old}", fwk.Success},
		"from a template":    {"resourceClaimTemplateName", "a", "{uid: old}", fwk.Success},
	} {
		var d oneDevice
		if err := yaml.UnmarshalStrict(fmt.Appendf(nil, `
pod: {metadata: {uid: new}, spec: {resourceClaims: [{%s: gpu}]}}
claim: {status: {allocation: {devices: {results: [{device: %s}]}}, reservedFor: [%s]}}
slice: {spec: {devices: [{name: a, taints: [{effect: NoExecute}]}, {name: b}]}}`, c.ref, c.device, c.users), &d); err != nil {
			t.Fatal(err)
		}
		if got := (taintedClaims{&d}).Filter(t.Context(), nil, &d.Pod, nil); got.Code() != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
