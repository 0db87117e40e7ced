package confinement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/leaf/pointers"
)

// Delegated tells whether a namespace was given to users of its own: a binding in it lets a person run pods or write
// Ingresses or routes. What such a namespace declares is not an administrator's word.
//
// A ServiceAccount stands for a person if the namespace is [Enforced], or if it was given the role edit or admin by hand.
// Other ServiceAccounts are those of an administrator's own Sources and operators.
func (r RBAC) Delegated(namespace *corev1.Namespace) bool {
	return slices.ContainsFunc(r.RoleBindings, func(b *rbacv1.RoleBinding) bool {
		if b.Namespace != namespace.Name || !Enforced(namespace) && !isForPeople(b) {
			return false
		}
		rules := r.Rules(b.Namespace, b.RoleRef)
		return rules.RunPods() || rules.route()
	})
}

func isForPeople(b *rbacv1.RoleBinding) bool { return len(People(b)) > 0 }

// People names the subjects of a binding that stand for people: users, groups, and the ServiceAccounts that were given
// the role edit or admin in a namespace by hand.
func People(b *rbacv1.RoleBinding) (all []string) {
	byHand := b.RoleRef.Kind == "ClusterRole" && (b.RoleRef.Name == "edit" || b.RoleRef.Name == "admin") &&
		b.Namespace != "" && b.Labels["app.kubernetes.io/managed-by"] == ""
	for _, s := range b.Subjects {
		if byHand || s.Kind != rbacv1.ServiceAccountKind && !strings.HasPrefix(s.Name, "system:serviceaccount") {
			all = append(all, fmt.Sprintf("%s %q", strings.ToLower(s.Kind), s.Name))
		}
	}
	return all
}

// route tells whether the rules let their holder decide where requests for a host go.
func (r Rules) route() bool {
	const write = "create update patch"
	return r.allow(write, "networking.k8s.io", "ingresses") ||
		r.allow(write, "gateway.networking.k8s.io", "gateways listenersets httproutes grpcroutes tlsroutes")
}

// AskDelegated is [RBAC.Delegated] for a caller without caches. It reads the API.
func AskDelegated(ctx context.Context, client kubernetes.Interface, name string) (bool, error) {
	api, every := client.RbacV1(), metav1.ListOptions{}
	bindings, err := api.RoleBindings(name).List(ctx, every)
	if err != nil {
		return false, fmt.Errorf("list the RoleBindings of namespace %s: %w", name, err)
	} else if len(bindings.Items) == 0 {
		return false, nil
	}
	namespace, err1 := client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	roles, err2 := api.Roles(name).List(ctx, every)
	clusterRoles, err3 := api.ClusterRoles().List(ctx, every)
	if err := errors.Join(err1, err2, err3); err != nil {
		return false, fmt.Errorf("read the roles of namespace %s: %w", name, err)
	}
	r := RBAC{Roles: pointers.To(roles.Items), ClusterRoles: pointers.To(clusterRoles.Items), RoleBindings: pointers.To(bindings.Items)}
	return r.Delegated(namespace), nil
}

// SharingCause marks admission's refusal to have users in a namespace that has a way to root.
const SharingCause metav1.CauseType = "SharedWithPrivilegedWorkload"

// RestoreManager is the field manager of a restore, which that refusal does not apply to.
const RestoreManager = "rookery-restore"

// UsersOf returns the [People] whom a RoleBinding lets run pods in a namespace, sorted.
func (r RBAC) UsersOf(namespace string) (all []string) {
	for _, b := range r.RoleBindings {
		if b.Namespace == namespace && r.Rules(namespace, b.RoleRef).RunPods() {
			all = append(all, People(b)...)
		}
	}
	slices.Sort(all)
	return all
}

// NamespacesWithUsers returns the namespaces that have [RBAC.UsersOf], sorted.
func (r RBAC) NamespacesWithUsers() (all []string) {
	for _, b := range r.RoleBindings {
		if isForPeople(b) && r.Rules(b.Namespace, b.RoleRef).RunPods() {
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
