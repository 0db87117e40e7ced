package status

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestUnconfinedUsersAreNamed(t *testing.T) {
	const operator = `{subjects: [{kind: ServiceAccount, namespace: shop, name: a}], roleRef: {kind: ClusterRole, name: edit}}`
	for _, c := range []struct {
		level, role, user, others, says string
		warns                           bool
	}{
		{"", "edit", "local:bob", "", "pod/agent needs host namespaces", true},
		{"", "edit", "jane", "", `user "jane" become root`, true},
		{"privileged", "edit", "local:bob", "", "local:bob", false},
		{"baseline", "edit", "local:bob", operator, "edit in the whole cluster", false},
		{"baseline", "edit", "local:bob", "", "", false},
		{"", "view", "local:bob", "", "", false},
		{"", "view", "local:bob", `{subjects: [{kind: User, name: eve}], roleRef: {kind: ClusterRole, name: edit}}`, `"eve" become root`, true},
	} {
		var o Objects
		if err := yaml.Unmarshal([]byte(`
namespaces: [{metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: "`+c.level+`"}}}]
pods: [{metadata: {namespace: shop, name: agent}, spec: {hostPID: true}}]
rbac:
  clusterRoles: [{metadata: {name: edit}, rules: [{verbs: [patch], apiGroups: [apps], resources: [deployments]}]}]
  clusterRoleBindings: [`+c.others+`]
  roleBindings:
  - {metadata: {namespace: shop}, subjects: [{kind: User, name: "`+c.user+`"}], roleRef: {kind: ClusterRole, name: `+c.role+`}}
`), &o); err != nil {
			t.Fatal(err)
		}
		found := comparison{Objects: o}.unconfined()
		if o.Pods = nil; c.level == "" && len(comparison{Objects: o}.unconfined()) > 0 {
			t.Errorf("%+v: named although no pod needs the machine", c)
		}
		if (len(found) == 0) != (c.says == "") || len(found) > 0 &&
			(!strings.Contains(found[0].What+found[0].Do, c.says) || (found[0].Severity == adminwire.Warning) != c.warns) {
			t.Errorf("%+v: %+v", c, found)
		}
	}
}
