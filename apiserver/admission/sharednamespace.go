package admission

import (
	"context"
	"fmt"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/rbac"
	rbacconversion "k8s.io/kubernetes/pkg/apis/rbac/v1"

	"github.com/rundigitalplatform/rookery/internal/objects/confinement"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// refuseSharing refuses the request that first brings together, in a namespace without a Pod Security level, a
// privileged workload and a person who may run pods. That person could change the ConfigMaps, Secrets and volumes which
// the workload reads. A namespace that has both already keeps working, and `rookery status` names it.
func (p confineUsers) refuseSharing(ctx context.Context, a admission.Attributes) error {
	if a.GetSubresource() != "" || a.GetNamespace() == metav1.NamespaceSystem || isControlled(a.GetObject()) {
		return nil
	}
	var why string
	var err error
	if binding, is := a.GetObject().(*rbac.RoleBinding); is {
		why, err = p.bindsBesideWorkloads(ctx, a.GetNamespace(), binding)
	} else if writesPod(a) {
		why = p.runsBesideUsers(a)
	}
	if why == "" || err != nil {
		return err
	}
	// Not from the cache: an administrator may have just set the level.
	namespace, err := p.cfg.Client.CoreV1().Namespaces().Get(ctx, a.GetNamespace(), metav1.GetOptions{})
	if err != nil || namespace.Labels[podoptions.EnforceLabel] != "" {
		return err
	}
	refusal := apierrors.NewForbidden(a.GetResource().GroupResource(), a.GetName(), fmt.Errorf(
		"%s. A user could change the files that such a pod reads, and so become root on the machine. Use separate "+
			"namespaces, or accept that: `rookery label namespace %s %s=privileged`", why, namespace.Name, podoptions.EnforceLabel))
	refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: confinement.SharingCause}}
	return refusal
}

// runsBesideUsers says why a workload that starts to need its machine does not fit into its namespace, or returns "".
func (p confineUsers) runsBesideUsers(a admission.Attributes) string {
	template, _ := podTemplateIn(a.GetObject())
	needs, err := beyondBaseline(template)
	if err != nil || len(needs) == 0 {
		return "" // another plugin refuses invalid options
	}
	if old, _ := podTemplateIn(a.GetOldObject()); old != nil {
		if had, err := beyondBaseline(old); err != nil || len(had) > 0 {
			return ""
		}
	}
	users := confinement.ReadRBAC(p.cfg.Informers.Rbac().V1()).UsersOf(a.GetNamespace())
	if len(users) == 0 {
		return ""
	}
	return fmt.Sprintf("it needs %s, and %s may run pods in this namespace", strings.Join(needs, ", "), users[0])
}

// bindsBesideWorkloads says why a binding must not give a namespace its first user, or returns "".
func (p confineUsers) bindsBesideWorkloads(ctx context.Context, namespace string, internal *rbac.RoleBinding) (string, error) {
	var binding rbacv1.RoleBinding
	if err := rbacconversion.Convert_rbac_RoleBinding_To_v1_RoleBinding(internal, &binding, nil); err != nil {
		return "", fmt.Errorf("convert the binding: %w", err)
	}
	binding.Namespace = namespace
	roles := confinement.ReadRBAC(p.cfg.Informers.Rbac().V1())
	had := len(roles.UsersOf(namespace)) > 0
	if roles.RoleBindings = []*rbacv1.RoleBinding{&binding}; had || len(roles.UsersOf(namespace)) == 0 {
		return "", nil
	}
	workloads, err := confinement.Workloads(ctx, p.cfg.Client, namespace)
	if err != nil {
		return "", err
	}
	needs, err := confinement.NeedsOf(workloads)
	if err != nil || len(needs.Machine) == 0 {
		return "", err
	}
	return "in this namespace, " + needs.Machine[0], nil
}

// isControlled reports whether a controller has made obj from another object, which was admitted before.
func isControlled(obj runtime.Object) bool {
	object, err := meta.Accessor(obj)
	return err == nil && metav1.GetControllerOfNoCopy(object) != nil
}
