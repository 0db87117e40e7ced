package apply

import (
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestATenantsRevisionIsNotApplied(t *testing.T) {
	t.Parallel()
	s, tenant := newSite(t, "edited"), newSite(t, "edited", "editor").begin()
	s.byHand(`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: editor},
  roleRef: {kind: ClusterRole, name: edit}, subjects: [{kind: User, name: editor}]}`)
	chart := s.chart("shop", "", map[string]string{"templates/a.yaml": configMap("name: a", "")})
	s.update(chart)
	rel, err := s.begin().stored(s.item(kindRelease, "shop"), 1)
	s.must(err)
	rel.Manifest = "---\n" + configMap("name: theirs, namespace: default", "")
	poll.NoError(t, patience, func() error { return tenant.store("edited").Update(rel) }) // until the binding counts
	_, err = s.Preview(t.Context(), chart)
	s.says(err, `"editor", who is no administrator`)
}
