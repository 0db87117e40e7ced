package users

import (
	"context"
	"fmt"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	rbacclient "k8s.io/client-go/kubernetes/typed/rbac/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
)

// roles reads and writes bindings. Here a ClusterRoleBinding is a RoleBinding without a namespace.
type roles struct{ rbacclient.RbacV1Interface }

func is(name string) func(rbacv1.Subject) bool {
	return func(s rbacv1.Subject) bool { return s.Kind == rbacv1.UserKind && s.Name == accounts.Prefix+name }
}

func binds(b rbacv1.RoleBinding, name string) bool { return slices.ContainsFunc(b.Subjects, is(name)) }

func roleOf(b rbacv1.RoleBinding) adminwire.Role {
	if b.RoleRef.Name == carried.OperatorRole {
		return adminwire.Role{Name: operator, Namespace: b.Namespace}
	}
	return adminwire.Role{Name: b.RoleRef.Name, Namespace: b.Namespace}
}

// operator is what users call [carried.OperatorRole], unless the site has a ClusterRole of that name.
const operator = "operator"

// clusterRole returns the one that a user means by a name.
func (r roles) clusterRole(ctx context.Context, name string) (*rbacv1.ClusterRole, error) {
	found, err := r.ClusterRoles().Get(ctx, name, metav1.GetOptions{})
	if name == operator && apierrors.IsNotFound(err) {
		return r.ClusterRoles().Get(ctx, carried.OperatorRole, metav1.GetOptions{})
	}
	return found, err
}

func (r roles) bindings(ctx context.Context) (all []rbacv1.RoleBinding, _ error) {
	ofCluster, err := r.ClusterRoleBindings().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list cluster role bindings: %w", err)
	}
	for _, b := range ofCluster.Items {
		all = append(all, rbacv1.RoleBinding(b))
	}
	ofNamespaces, err := r.RoleBindings("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list role bindings: %w", err)
	}
	return append(all, ofNamespaces.Items...), nil
}

// grant binds a ClusterRole to a user who does not have it there yet.
func (r roles) grant(ctx context.Context, name string, role adminwire.Role, dryRun ...string) error {
	granted, err := r.clusterRole(ctx, role.Name)
	if role.Name == "" || apierrors.IsNotFound(err) {
		return reply.BadRequest("there is no ClusterRole %q: the usual ones are view, operator, edit, admin and cluster-admin", role.Name)
	} else if err != nil {
		return fmt.Errorf("get role: %w", err)
	}
	b := rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: accounts.Prefix + name + "-", Namespace: role.Namespace},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: accounts.Prefix + name}},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: granted.Name},
	}
	same := func(o rbacv1.RoleBinding) bool {
		return binds(o, name) && o.Namespace == b.Namespace && o.RoleRef == b.RoleRef
	}
	all, err := r.bindings(ctx)
	switch options := (metav1.CreateOptions{DryRun: dryRun}); {
	case err != nil || slices.ContainsFunc(all, same):
	case b.Namespace == "":
		_, err = r.ClusterRoleBindings().Create(ctx, (*rbacv1.ClusterRoleBinding)(&b), options)
	default:
		_, err = r.RoleBindings(b.Namespace).Create(ctx, &b, options)
	}
	return err
}

// revoke takes a user out of the bindings of one role, or for nil of all, and tells whether there were any.
func (r roles) revoke(ctx context.Context, name string, only *adminwire.Role) (had bool, _ error) {
	all, err := r.bindings(ctx)
	for _, b := range all {
		if binds(b, name) && (only == nil || *only == roleOf(b)) {
			had, b.Subjects = true, slices.DeleteFunc(b.Subjects, is(name))
			if err := r.write(ctx, b); err != nil {
				return had, fmt.Errorf("revoke %s: %w", roleOf(b), err)
			}
		}
	}
	return had, err
}

// write updates a binding, or deletes one without subjects.
func (r roles) write(ctx context.Context, b rbacv1.RoleBinding) (err error) {
	switch unchanged := *metav1.NewRVDeletionPrecondition(b.ResourceVersion); {
	case len(b.Subjects) == 0 && b.Namespace == "":
		err = r.ClusterRoleBindings().Delete(ctx, b.Name, unchanged)
	case len(b.Subjects) == 0:
		err = r.RoleBindings(b.Namespace).Delete(ctx, b.Name, unchanged)
	case b.Namespace == "":
		_, err = r.ClusterRoleBindings().Update(ctx, (*rbacv1.ClusterRoleBinding)(&b), metav1.UpdateOptions{})
	default:
		_, err = r.RoleBindings(b.Namespace).Update(ctx, &b, metav1.UpdateOptions{})
	}
	return err
}
