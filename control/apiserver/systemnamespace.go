package apiserver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// guardSystemNamespace returns an authorizer that keeps users out of kube-system until an administrator opens it. The
// role edit there, or in the whole cluster, would otherwise let them act as a controller, which is not confined.
func guardSystemNamespace(roles authorizer.RuleResolver, namespaces corelisters.NamespaceLister) authorizer.AuthorizerFunc {
	return func(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if a.GetNamespace() != metav1.NamespaceSystem || isView(a) || strings.HasPrefix(a.GetUser().GetName(), "system:") {
			return authorizer.DecisionNoOpinion, "", nil
		}
		if namespace, err := namespaces.Get(metav1.NamespaceSystem); err == nil && confinement.Opened(namespace.Labels) {
			return authorizer.DecisionNoOpinion, "", nil
		}
		granted, _, _, _ := roles.RulesFor(ctx, a.GetUser(), metav1.NamespaceSystem) // a role that is missing has no rules
		var rules confinement.Rules
		for _, r := range granted {
			if len(r.GetResourceNames()) == 0 { // a right to one named object is a deliberate exception
				rules = append(rules, rbacv1.PolicyRule{Verbs: r.GetVerbs(), APIGroups: r.GetAPIGroups(), Resources: r.GetResources()})
			}
		}
		if !rules.RunPods() || rules.OpenNamespaces() {
			return authorizer.DecisionNoOpinion, "", nil
		}
		return authorizer.DecisionDeny, fmt.Sprintf("kube-system gives control of the cluster, so users can only view it. "+
			"An administrator can open it: `rookery label namespace kube-system %s=privileged`", podoptions.EnforceLabel), nil
	}
}

// isView reports whether a request changes nothing, enters no pod and reads no Secret.
func isView(a authorizer.Attributes) bool {
	return a.IsReadOnly() && a.GetResource() != "secrets" &&
		slices.Contains([]string{"", "status", "scale", "log", "stats"}, a.GetSubresource())
}
