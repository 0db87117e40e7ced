package confinement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// SharingCause marks admission's refusal to have users in a namespace that has a way to root.
	SharingCause metav1.CauseType = "SharedWithPrivilegedWorkload"
	// RestoreManager is the field manager of a restore, which that refusal does not apply to.
	RestoreManager = "rookery-restore"
	// SourceManager manages the binding of a Source's own ServiceAccount.
	SourceManager = "rookery-sync"

	managedBy = "app.kubernetes.io/managed-by"
)

// Users names the subjects of a binding that have to be confined: people, and the Sources of one namespace. An operator
// is neither.
func (r RBAC) Users(b *rbacv1.RoleBinding) (all []string) {
	ofSource := b.Namespace != "" && b.Labels[managedBy] == SourceManager
	for _, s := range b.Subjects {
		if (ofSource || isPerson(b, s)) && !r.isOperator(b, s) {
			all = append(all, fmt.Sprintf("%s %q", strings.ToLower(s.Kind), s.Name))
		}
	}
	return all
}

// isPerson reports whether a subject of b is a user, a group, or a ServiceAccount that was given the role edit or admin
// in a namespace by hand.
func isPerson(b *rbacv1.RoleBinding, s rbacv1.Subject) bool {
	if s.Kind != rbacv1.ServiceAccountKind && !strings.HasPrefix(s.Name, "system:serviceaccount") {
		return true
	}
	return b.Namespace != "" && b.Labels[managedBy] == "" &&
		b.RoleRef.Kind == "ClusterRole" && (b.RoleRef.Name == "edit" || b.RoleRef.Name == "admin")
}

// isOperator reports whether a subject of b is a ServiceAccount that has pods or Secrets in the whole cluster.
func (r RBAC) isOperator(b *rbacv1.RoleBinding, s rbacv1.Subject) bool {
	same := func(other rbacv1.Subject) bool {
		return other.Kind == s.Kind && other.Name == s.Name && other.Namespace == cmp.Or(s.Namespace, b.Namespace)
	}
	return s.Kind == rbacv1.ServiceAccountKind && slices.ContainsFunc(r.ClusterRoleBindings, func(wide *rbacv1.ClusterRoleBinding) bool {
		if !slices.ContainsFunc(wide.Subjects, same) {
			return false
		}
		rules := r.Rules("", wide.RoleRef)
		return rules.RunPods() || rules.readSecrets()
	})
}

// UsersOf returns the [RBAC.Users] whom a RoleBinding lets run pods in a namespace, sorted.
func (r RBAC) UsersOf(namespace string) (all []string) {
	for _, b := range r.RoleBindings {
		if b.Namespace == namespace && r.Rules(namespace, b.RoleRef).RunPods() {
			all = append(all, r.Users(b)...)
		}
	}
	slices.Sort(all)
	return all
}

// NamespacesWithUsers returns the namespaces that have [RBAC.UsersOf], sorted.
func (r RBAC) NamespacesWithUsers() (all []string) {
	for _, b := range r.RoleBindings {
		if len(r.Users(b)) > 0 && r.Rules(b.Namespace, b.RoleRef).RunPods() {
			all = append(all, b.Namespace)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// With returns r with one more binding, which is a ClusterRoleBinding if it has no namespace.
func (r RBAC) With(b *rbacv1.RoleBinding) RBAC {
	if b.Namespace == "" {
		r.ClusterRoleBindings = append(slices.Clip(r.ClusterRoleBindings), (*rbacv1.ClusterRoleBinding)(b))
	} else {
		r.RoleBindings = append(slices.Clip(r.RoleBindings), b)
	}
	return r
}
