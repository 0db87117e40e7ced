package scheduler

import (
	"fmt"
	"testing"
	"time"

	resourcev1 "k8s.io/api/resource/v1"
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
