package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
)

func TestAContainerNameThatRunsTwiceIsAProblem(t *testing.T) {
	// A service is NAMESPACE/SERVICE/CONTAINER_NAME/REPLICAS. The namespace "hers" has a user.
	for services, want := range map[string][]string{
		"wiki/postgres/db/1 wiki/database/db/1": {"deployment/wiki/postgres/container-name"},
		"wiki/postgres/db/0 wiki/database/db/1": nil,
		"wiki/postgres/db/1 wiki/database//1":   nil,
		"wiki/db/db/1 shop/db/db/1":             {"deployment/wiki/db/container-name"},
		"my-app/web//2 shop/db/my_app-web-2/1":  {"deployment/shop/db/container-name"},
		"wiki/db/db/1 hers/db/db/1":             nil,
		"hers/postgres/db/1 hers/database/db/1": {"deployment/hers/postgres/container-name"},
	} {
		o := Objects{ProjectNames: map[string]string{"my-app": "my_app"}}
		o.Namespaces = []*corev1.Namespace{{ObjectMeta: metav1.ObjectMeta{Name: "hers"}}}
		o.RBAC.ClusterRoles = []*rbacv1.ClusterRole{{
			ObjectMeta: metav1.ObjectMeta{Name: "edit"},
			Rules:      []rbacv1.PolicyRule{{Verbs: []string{"create"}, APIGroups: []string{""}, Resources: []string{"pods"}}},
		}}
		o.RBAC.RoleBindings = []*rbacv1.RoleBinding{{
			ObjectMeta: metav1.ObjectMeta{Namespace: "hers"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"},
			Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "ann"}},
		}}
		for _, service := range strings.Fields(services) {
			f := strings.Split(service, "/")
			d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{
				Namespace: f[0], Name: f[1], Labels: map[string]string{compose.ProjectLabel: f[0]},
				Annotations: map[string]string{container.DescriptionAnnotation: fmt.Sprintf(
					`{"services":[{"service":%q,"containerName":%q}],"replicas":%s}`, f[1], f[2], max(f[3], "1"))},
			}}
			d.Spec.Replicas = new(int32(f[3][0] - '0'))
			o.Deployments = append(o.Deployments, d)
		}
		var got []string
		for _, p := range (comparison{Objects: o}).duplicateContainers() {
			got = append(got, p.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", services, got, want)
		}
	}
}
