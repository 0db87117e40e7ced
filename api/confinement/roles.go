package confinement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	rbacinformers "k8s.io/client-go/informers/rbac/v1"
	rbachelpers "k8s.io/kubernetes/pkg/apis/rbac/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
)

// RBAC is the roles and bindings of a cluster.
type RBAC struct {
	Roles               []*rbacv1.Role
	ClusterRoles        []*rbacv1.ClusterRole
	RoleBindings        []*rbacv1.RoleBinding
	ClusterRoleBindings []*rbacv1.ClusterRoleBinding
}

// Rules are those of a role.
type Rules []rbacv1.PolicyRule

// Rules returns what a binding in a namespace gives; none if its role does not exist.
func (r RBAC) Rules(namespace string, ref rbacv1.RoleRef) Rules {
	for _, role := range r.Roles {
		if ref.Kind == "Role" && role.Name == ref.Name && role.Namespace == namespace {
			return role.Rules
		}
	}
	for _, role := range r.ClusterRoles {
		if ref.Kind == "ClusterRole" && role.Name == ref.Name {
			return role.Rules
		}
	}
	return nil
}

// RunPods tells whether the rules let their holder decide what runs in a pod.
func (r Rules) RunPods() bool {
	const write = "create update patch"
	return r.allow(write, "", "pods pods/exec pods/attach pods/ephemeralcontainers replicationcontrollers") ||
		r.allow(write, "apps", "deployments replicasets statefulsets daemonsets") || r.allow(write, "batch", "jobs cronjobs")
}

// OpenNamespaces reports whether the rules let their holder change a namespace's Pod Security level.
func (r Rules) OpenNamespaces() bool { return r.allow("update patch", "", "namespaces") }

// readSecrets reports whether the rules let their holder read a Secret that may have a token. That of labels has none.
func (r Rules) readSecrets() bool {
	ofLabels := func(rule rbacv1.PolicyRule) bool {
		return slices.Equal(rule.ResourceNames, []string{carried.LabelsSecret})
	}
	return Rules(slices.DeleteFunc(slices.Clone(r), ofLabels)).allow("get list watch", "", "secrets")
}

// allow tells whether one of the verbs is allowed on some object of one of the resources.
func (r Rules) allow(verbs, group, resources string) bool {
	return slices.ContainsFunc(r, func(rule rbacv1.PolicyRule) bool {
		return rbachelpers.APIGroupMatches(&rule, group) &&
			slices.ContainsFunc(strings.Fields(verbs), func(verb string) bool { return rbachelpers.VerbMatches(&rule, verb) }) &&
			slices.ContainsFunc(strings.Fields(resources), func(resource string) bool {
				_, subresource, _ := strings.Cut(resource, "/")
				return rbachelpers.ResourceMatches(&rule, resource, subresource)
			})
	})
}

// Escapes has a clause for each way out of a namespace that Pod Security leaves to one who runs pods there by these
// rules, and so acts as any of its ServiceAccounts.
func (r RBAC) Escapes(namespace string, rules Rules) (all []string) {
	if namespace == metav1.NamespaceSystem {
		return []string{"it has the cluster's own Secrets and ServiceAccounts"}
	}
	if rules.OpenNamespaces() {
		all = append(all, "the role may change the namespace's Pod Security level")
	}
	check := func(b *rbacv1.RoleBinding) {
		if !slices.ContainsFunc(b.Subjects, func(s rbacv1.Subject) bool { return isAccountOf(namespace, s, b) }) {
			return
		}
		has := r.Rules(b.Namespace, b.RoleRef)
		if has.OpenNamespaces() || b.Namespace != namespace && (has.RunPods() || has.readSecrets()) {
			all = append(all, fmt.Sprintf("the binding %s gives one of its ServiceAccounts the role %s in %s",
				b.Name, b.RoleRef.Name, cmp.Or(b.Namespace, "the whole cluster")))
		}
	}
	for _, b := range r.RoleBindings {
		check(b)
	}
	for _, b := range r.ClusterRoleBindings {
		check((*rbacv1.RoleBinding)(b))
	}
	slices.Sort(all)
	return all
}

// EscapesToCluster returns those [RBAC.Escapes] of a namespace's ServiceAccounts that lead to the whole cluster.
func (r RBAC) EscapesToCluster(namespace string) []string {
	r.RoleBindings = slices.DeleteFunc(slices.Clone(r.RoleBindings), func(b *rbacv1.RoleBinding) bool {
		return b.Namespace != metav1.NamespaceSystem
	})
	return r.Escapes(namespace, nil)
}

func isAccountOf(namespace string, s rbacv1.Subject, in *rbacv1.RoleBinding) bool {
	switch s.Kind {
	case rbacv1.ServiceAccountKind:
		return cmp.Or(s.Namespace, in.Namespace) == namespace
	case rbacv1.GroupKind:
		return slices.Contains(serviceaccount.MakeGroupNames(namespace), s.Name)
	}
	return strings.HasPrefix(s.Name, serviceaccount.MakeUsername(namespace, ""))
}

// ReadRBAC reads the caches by which the API authorizes.
func ReadRBAC(from rbacinformers.Interface) (r RBAC) {
	r.Roles, _ = from.Roles().Lister().List(labels.Everything()) // a cache cannot fail
	r.ClusterRoles, _ = from.ClusterRoles().Lister().List(labels.Everything())
	r.RoleBindings, _ = from.RoleBindings().Lister().List(labels.Everything())
	r.ClusterRoleBindings, _ = from.ClusterRoleBindings().Lister().List(labels.Everything())
	return r
}
