package confinement

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestDelegated(t *testing.T) {
	role := func(name, verb, group, resource string) *rbacv1.ClusterRole {
		rule := rbacv1.PolicyRule{Verbs: []string{verb}, APIGroups: []string{group}, Resources: []string{resource}}
		return &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name}, Rules: []rbacv1.PolicyRule{rule}}
	}
	roles := []*rbacv1.ClusterRole{
		role("edit", "create", "", "pods"), role("operator", "create", "", "pods"), role("view", "get", "", "pods"),
		role("router", "patch", "networking.k8s.io", "ingresses"),
	}
	for _, tt := range []struct {
		in, kind, role, manager, level string
		want                           bool
	}{
		{"shop", "User", "edit", "", "", true},
		{"shop", "Group", "router", "", "", true},
		{"shop", "User", "view", "", "baseline", false},
		{"blog", "User", "edit", "", "baseline", false},
		{"shop", "ServiceAccount", "edit", "", "", true},
		{"shop", "ServiceAccount", "operator", "", "", false},
		{"shop", "ServiceAccount", "edit", "rookery-sync", "", false},
		{"shop", "ServiceAccount", "edit", "rookery-sync", "baseline", true},
	} {
		r := RBAC{ClusterRoles: roles, RoleBindings: []*rbacv1.RoleBinding{{
			ObjectMeta: metav1.ObjectMeta{Namespace: tt.in, Labels: map[string]string{"app.kubernetes.io/managed-by": tt.manager}},
			RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: tt.role}, Subjects: []rbacv1.Subject{{Kind: tt.kind, Name: "ann"}},
		}}}
		shop := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", Labels: map[string]string{podoptions.EnforceLabel: tt.level}}}
		if got := r.Delegated(shop); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}
