package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/kubernetes/pkg/apis/core"
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// confinementName holds everybody but administrators to the Pod Security level baseline in a namespace that has no level.
// It judges the caller, so it does not matter which role or binding has let the caller in, and the workloads of
// administrators keep running.
const confinementName = "Confinement"

type confineUsers struct {
	*admission.Handler
	cfg       Config
	namespace func(ctx context.Context, name string) (*corev1.Namespace, error)
}

func newConfineUsers(cfg Config) confineUsers {
	return confineUsers{admission.NewHandler(admission.Create, admission.Update, admission.Connect), cfg, cachedNamespaces(cfg)}
}

// Validate implements admission.ValidationInterface.
func (p confineUsers) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if opens(a) && !p.isTrusted(ctx, a) {
		return admission.NewForbidden(a, errors.New("only an administrator may give a namespace the Pod Security level privileged"))
	}
	if !writesPod(a) && !entersPod(a) || p.isTrusted(ctx, a) {
		return p.refuseSharing(ctx, a)
	}
	namespace, err := p.namespace(ctx, a.GetNamespace())
	if err != nil {
		return fmt.Errorf("read the Pod Security level of namespace %s: %w", a.GetNamespace(), err)
	} else if namespace.Labels[podoptions.EnforceLabel] != "" { // an administrator has decided
		return nil
	}
	needs, err := p.needs(ctx, a)
	if err != nil || len(needs) == 0 {
		return err
	}
	return admission.NewForbidden(a, fmt.Errorf("it needs %s. That gives control of the machine, so only an administrator may "+
		"write or enter such a pod. An administrator can allow it to all users of this namespace: `rookery label namespace %s %s=privileged`",
		strings.Join(needs, ", "), namespace.Name, podoptions.EnforceLabel))
}

// opens reports whether a request lifts the confinement of a namespace.
func opens(a admission.Attributes) bool {
	isOpen := func(obj runtime.Object) bool {
		namespace, ok := obj.(*core.Namespace)
		return ok && confinement.Opened(namespace.Labels)
	}
	return isOpen(a.GetObject()) && !isOpen(a.GetOldObject())
}

func writesPod(a admission.Attributes) bool {
	template, _ := podTemplateIn(a.GetObject())
	return template != nil && (a.GetSubresource() == "" || a.GetSubresource() == "ephemeralcontainers")
}

// entersPod reports whether a person opens a stream into a pod. A pod with that right, such as a backup's, is part of
// the application.
func entersPod(a admission.Attributes) bool {
	return a.GetResource().GroupResource() == corev1.Resource("pods") &&
		slices.Contains([]string{"exec", "attach", "portforward"}, a.GetSubresource()) &&
		len(a.GetUserInfo().GetExtra()[serviceaccount.PodNameKey]) == 0
}

// isTrusted reports whether the caller is an administrator, a controller, or an operator: a ServiceAccount that an
// administrator has allowed the same request in kube-system.
func (p confineUsers) isTrusted(ctx context.Context, a admission.Attributes) bool {
	if isController(a.GetUserInfo()) || p.cfg.isAdministrator(ctx, a) {
		return true
	}
	if !strings.HasPrefix(a.GetUserInfo().GetName(), serviceaccount.ServiceAccountUsernamePrefix) || a.GetResource().Resource == "namespaces" {
		return false
	}
	verbs := []string{"create"}
	if a.GetOperation() == admission.Update {
		verbs = []string{"update", "patch"}
	}
	return slices.ContainsFunc(verbs, func(verb string) bool {
		decision, _, _ := p.cfg.Authorizer.Authorize(ctx, authorizer.AttributesRecord{ // an error means no
			User: a.GetUserInfo(), Verb: verb, APIGroup: a.GetResource().Group, Resource: a.GetResource().Resource,
			Subresource: a.GetSubresource(), Namespace: metav1.NamespaceSystem, ResourceRequest: true,
		})
		return decision == authorizer.DecisionAllow
	})
}

// needs returns what the pod of a request has beyond the level baseline. A write that leaves the pod as it runs, such
// as scaling or a restart, needs nothing.
func (p confineUsers) needs(ctx context.Context, a admission.Attributes) ([]string, error) {
	if !writesPod(a) {
		pod, err := p.cfg.Client.CoreV1().Pods(a.GetNamespace()).Get(ctx, a.GetName(), metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		return confinement.BeyondBaseline(&corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec})
	}
	next, _ := podTemplateIn(a.GetObject())
	old, _ := podTemplateIn(a.GetOldObject())
	needs, err := beyondBaseline(next)
	if err != nil || len(needs) == 0 || old == nil || !apiequality.Semantic.DeepEqual(old.Spec, next.Spec) ||
		old.Annotations[podoptions.Annotation] != next.Annotations[podoptions.Annotation] {
		return needs, err
	}
	if had, err := beyondBaseline(old); err != nil || slices.Equal(had, needs) { // other annotations count too, as AppArmor's
		return nil, err
	}
	return needs, nil
}

func beyondBaseline(internal *core.PodTemplateSpec) ([]string, error) {
	var template corev1.PodTemplateSpec
	if err := corev1conversion.Convert_core_PodTemplateSpec_To_v1_PodTemplateSpec(internal, &template, nil); err != nil {
		return nil, fmt.Errorf("convert the pod: %w", err)
	}
	return confinement.BeyondBaseline(&template)
}
