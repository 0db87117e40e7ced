package confinement

import (
	"testing"

	"sigs.k8s.io/yaml"
)

func TestWhoIsAUser(t *testing.T) {
	for _, c := range []struct {
		subject, role, manager string
		want                   bool
	}{
		{"{kind: User, name: bob}", "custom", "Helm", true},
		{"{kind: Group, name: system:authenticated}", "edit", "", true},
		{"{kind: ServiceAccount, name: jane}", "edit", "", true},
		{"{kind: ServiceAccount, name: source}", "edit", SourceManager, true},
		{"{kind: ServiceAccount, name: chart}", "edit", "Helm", false},
		{"{kind: ServiceAccount, name: application}", "custom", "", false},
		{"{kind: ServiceAccount, name: operator}", "edit", "", false},
		{"{kind: User, name: bob}", "view", "", false},
	} {
		var r RBAC
		if err := yaml.Unmarshal([]byte(`
clusterRoles:
- {metadata: {name: edit}, rules: &rules [{verbs: [create], apiGroups: [""], resources: [pods]}]}
- {metadata: {name: custom}, rules: *rules}
clusterRoleBindings:
- {subjects: [{kind: ServiceAccount, namespace: shop, name: operator}], roleRef: {kind: ClusterRole, name: custom}}
roleBindings:
- metadata: {namespace: shop, labels: {app.kubernetes.io/managed-by: "`+c.manager+`"}}
  subjects: [`+c.subject+`]
  roleRef: {kind: ClusterRole, name: `+c.role+`}
`), &r); err != nil {
			t.Fatal(err)
		}
		if users := r.UsersOf("shop"); (len(users) > 0) != c.want {
			t.Errorf("%+v: %q", c, users)
		}
	}
}
