package admission

import (
	"cmp"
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

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// refuseSharing refuses the request that first brings together, in one namespace, a person who may run pods and a way to
// root: a privileged workload, whose ConfigMaps, Secrets and volumes that person could change, or a ServiceAccount with
// rights in the whole cluster. A namespace that has both already keeps working, and `rookery status` names it.
func (p confineUsers) refuseSharing(ctx context.Context, a admission.Attributes) error {
	if a.GetSubresource() != "" || isControlled(a.GetObject()) || p.isRestore(ctx, a) {
		return nil
	}
	switch obj := a.GetObject().(type) {
	case *rbac.ClusterRoleBinding:
		return p.refuseBinding(ctx, a, (*rbac.RoleBinding)(obj))
	case *rbac.RoleBinding:
		return p.refuseBinding(ctx, a, obj)
	}
	if !writesPod(a) {
		return nil
	}
	return p.refuseUnless(ctx, a, a.GetNamespace(), hasLevel, p.runsBesideUsers(a))
}

// refuseBinding is refuseSharing for a binding of either kind.
func (p confineUsers) refuseBinding(ctx context.Context, a admission.Attributes, internal *rbac.RoleBinding) error {
	var binding rbacv1.RoleBinding
	if err := rbacconversion.Convert_rbac_RoleBinding_To_v1_RoleBinding(internal, &binding, nil); err != nil {
		return fmt.Errorf("convert the binding: %w", err)
	}
	binding.Namespace = a.GetNamespace()
	before := confinement.ReadRBAC(p.cfg.Informers.Rbac().V1())
	after := before.With(&binding)
	for _, namespace := range after.NamespacesWithUsers() {
		hadUsers, escapes := len(before.UsersOf(namespace)) > 0, after.EscapesToCluster(namespace)
		if len(escapes) > 0 && (!hadUsers || len(before.EscapesToCluster(namespace)) == 0) {
			why := fmt.Sprintf("%s may run pods in namespace %s, and %s. A user could act as that ServiceAccount",
				after.UsersOf(namespace)[0], namespace, escapes[0])
			if err := p.refuseUnless(ctx, a, namespace, confinement.Opened, why); err != nil {
				return err
			}
		}
		if !hadUsers {
			why, err := p.privilegedWorkloadIn(ctx, namespace)
			if err = cmp.Or(err, p.refuseUnless(ctx, a, namespace, hasLevel, why)); err != nil {
				return err
			}
		}
	}
	return nil
}

// refuseUnless refuses a request for the reason why, unless why is empty or the namespace's labels accept the risk.
func (p confineUsers) refuseUnless(ctx context.Context, a admission.Attributes, name string,
	accepts func(labels map[string]string) bool, why string,
) error {
	if why == "" || name == metav1.NamespaceSystem { // users can only view kube-system
		return nil
	}
	// Not from the cache: an administrator may have just set the level.
	namespace, err := p.cfg.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if err != nil || accepts(namespace.Labels) {
		return err
	}
	refusal := apierrors.NewForbidden(a.GetResource().GroupResource(), a.GetName(), fmt.Errorf(
		"%s. Use separate namespaces, or accept that users can become root: `rookery label --overwrite namespace %s %s=privileged`",
		why, name, podoptions.EnforceLabel))
	refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: confinement.SharingCause}}
	return refusal
}

// hasLevel reports whether Pod Security admission decides on a namespace's workloads.
func hasLevel(labels map[string]string) bool { return labels[podoptions.EnforceLabel] != "" }

// isRestore reports whether an administrator brings an object back from a backup, which has to restore whole.
func (p confineUsers) isRestore(ctx context.Context, a admission.Attributes) bool {
	options, is := a.GetOperationOptions().(*metav1.CreateOptions)
	return is && options.FieldManager == confinement.RestoreManager && p.cfg.isAdministrator(ctx, a)
}

const filesRisk = ". A user could change the files that such a pod reads"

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
	return fmt.Sprintf("it needs %s, and %s may run pods in this namespace", strings.Join(needs, ", "), users[0]) + filesRisk
}

// privilegedWorkloadIn says which workload keeps users out of a namespace, or returns "".
func (p confineUsers) privilegedWorkloadIn(ctx context.Context, namespace string) (string, error) {
	workloads, err := confinement.Workloads(ctx, p.cfg.Client, namespace)
	if err != nil {
		return "", err
	}
	needs, err := confinement.NeedsOf(workloads)
	if err != nil || len(needs.Machine) == 0 {
		return "", err
	}
	return "in this namespace, " + needs.Machine[0] + filesRisk, nil
}

// isControlled reports whether a controller has made obj from another object, which was admitted before.
func isControlled(obj runtime.Object) bool {
	object, err := meta.Accessor(obj)
	return err == nil && metav1.GetControllerOfNoCopy(object) != nil
}
