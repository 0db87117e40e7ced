package status

import (
	"slices"
	"strings"
	"testing"

	registration "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
)

func TestWebhooks(t *testing.T) {
	const (
		web    = `clientConfig: {service: {namespace: shop, name: web}}`
		down   = "mutatingwebhookconfiguration/guard/hook.example.com"
		single = down + "/single"
		lost   = "deployment/shop/web/survival "
	)
	for _, tt := range []struct {
		why, resource, fields string
		twice                 bool
		want                  string
	}{
		{"it judges its own pod", "*/*", web, false, lost + single},
		{"its namespace is excluded", "pods", web + ", namespaceSelector: {matchLabels: {a: b}}", false, single},
		{"its pod is excluded", "pods", web + ", objectSelector: {matchLabels: {a: b}}", false, single},
		{"on two machines", "pods", web, true, ""},
		{"it fails open", "pods", web + ", failurePolicy: Ignore", false, ""},
		{"failover does not ask it", "nodes", web, false, ""},
		{"no server", "nodes", `clientConfig: {service: {namespace: shop, name: gone}}`, false, down},
		{"a program of the machine", "pods", `clientConfig: {url: "https://192.0.2.1:8443"}`, false, lost + single},
		{"outside the cluster", "pods", `clientConfig: {url: "https://example.com"}`, false, ""},
	} {
		o := site()
		o.Namespaces = append(o.Namespaces, parse[corev1.Namespace](`metadata: {name: shop}`))
		o.Nodes[0].Status.Addresses = []corev1.NodeAddress{{Address: "192.0.2.1"}}
		o.MutatingWebhooks = append(o.MutatingWebhooks, parse[registration.MutatingWebhookConfiguration](`
metadata: {name: guard}
webhooks: [{name: hook.example.com, rules: [{apiGroups: [""], apiVersions: ["*"], operations: [CREATE], resources: [%q]}], %s}]`,
			tt.resource, tt.fields))
		if tt.twice {
			o.Pods = append(o.Pods, o.Pods[0].DeepCopy())
			o.Pods[1].Name, o.Pods[1].Spec.NodeName = "web-1-y", "b"
		}
		var ids []string
		for _, p := range o.Problems() {
			if ids = append(ids, p.ID); !strings.Contains(p.What, "hook.example.com") {
				t.Errorf("%s: the webhook is not named: %s", tt.why, p.What)
			}
		}
		if slices.Sort(ids); strings.Join(ids, " ") != tt.want {
			t.Errorf("%s: %q, want %q", tt.why, ids, tt.want)
		}
	}
}
