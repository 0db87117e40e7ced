package confinement

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/pointers"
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

func isForPeople(b *rbacv1.RoleBinding) bool {
	return slices.ContainsFunc(b.Subjects, func(s rbacv1.Subject) bool { return isPerson(b, s) })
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
