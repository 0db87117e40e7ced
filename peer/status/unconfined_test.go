package status

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func TestUnconfinedUsersAreNamed(t *testing.T) {
	const operator = `{subjects: [{kind: ServiceAccount, namespace: shop, name: a}], roleRef: {kind: ClusterRole, name: edit}}`
	for _, c := range []struct {
		level, role, user, others, says string
		warns                           bool
	}{
		{"", "edit", "local:bob", "", "`rookery users grant bob --role edit -n shop`", true},
		{"", "edit", "jane", "", `user "jane" become root`, false},
		{"privileged", "edit", "local:bob", "", "local:bob", false},
		{"baseline", "edit", "local:bob", operator, "edit in the whole cluster", false},
		{"baseline", "edit", "local:bob", "", "", false},
		{"", "view", "local:bob", "", "", false},
	} {
		var o Objects
		if err := yaml.Unmarshal([]byte(`
namespaces: [{metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: "`+c.level+`"}}}]
rbac:
  clusterRoles: [{metadata: {name: edit}, rules: [{verbs: [patch], apiGroups: [apps], resources: [deployments]}]}]
  clusterRoleBindings: [`+c.others+`]
  roleBindings:
  - {metadata: {namespace: shop}, subjects: [{kind: User, name: "`+c.user+`"}], roleRef: {kind: ClusterRole, name: `+c.role+`}}
`), &o); err != nil {
			t.Fatal(err)
		}
		found := o.Problems()
		if (len(found) == 0) != (c.says == "") || len(found) > 0 &&
			(!strings.Contains(found[0].What+found[0].Do, c.says) || (found[0].Severity == admin.Warning) != c.warns) {
			t.Errorf("%+v: %+v", c, found)
		}
	}
}
