package status

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// unconfined names the people who are not administrators, and can become root from a namespace. That is a warning, unless
// an administrator has chosen a Pod Security level for the namespace.
func (c comparison) unconfined() (all []adminwire.Problem) {
	for _, ns := range c.Namespaces {
		people, reasons := c.rootsIn(ns)
		if len(people) == 0 {
			continue
		}
		p := adminwire.Problem{
			ID: "unconfined", Severity: adminwire.Remark,
			What: fmt.Sprintf("lets %s become root on every machine: %s", joined(people, "and"), strings.Join(reasons, "; ")),
			Do:   fmt.Sprintf("if that is not meant, remove the cause, or their roles: `rookery -n %s get rolebindings,clusterrolebindings -o wide`", ns.Name),
		}
		if ns.Labels[podoptions.EnforceLabel] == "" {
			p.Severity = adminwire.Warning
			p.Do += fmt.Sprintf("; or accept it: `rookery label namespace %s %s=privileged`", ns.Name, podoptions.EnforceLabel)
		}
		all = append(all, c.about("Namespace", ns, p))
	}
	return all
}

// rootsIn returns those people and the reasons, sorted.
func (c comparison) rootsIn(ns *corev1.Namespace) (people, reasons []string) {
	if ns.Name == metav1.NamespaceSystem && !confinement.Opened(ns.Labels) {
		return nil, nil // users can only view it
	}
	shared := sync.OnceValue(func() []string { return c.waysOutOf(ns) })
	judge := func(b *rbacv1.RoleBinding, rules confinement.Rules) {
		if !rules.RunPods() || len(c.RBAC.Users(b)) == 0 {
			return
		}
		if why := append(c.RBAC.Escapes(ns.Name, rules), shared()...); len(why) > 0 {
			people, reasons = append(people, c.RBAC.Users(b)...), append(reasons, why...)
		}
	}
	for _, b := range c.RBAC.RoleBindings {
		if b.Namespace == ns.Name {
			judge(b, c.RBAC.Rules(ns.Name, b.RoleRef))
		}
	}
	for _, b := range c.RBAC.ClusterRoleBindings {
		if b.Labels[rbacDefaultsLabel] != "" {
			continue
		}
		if rules := c.RBAC.Rules("", b.RoleRef); !rules.OpenNamespaces() { // otherwise they are administrators
			judge((*rbacv1.RoleBinding)(b), rules)
		}
	}
	slices.Sort(people)
	slices.Sort(reasons)
	return slices.Compact(people), slices.Compact(reasons)
}

// rbacDefaultsLabel marks the bindings of Kubernetes' own components.
const rbacDefaultsLabel = "kubernetes.io/bootstrapping"

// waysOutOf returns the reasons that hold for every role. Admission keeps users out of an administrator's privileged pod,
// but they can still change the ConfigMaps, Secrets and volumes that it reads.
func (c comparison) waysOutOf(ns *corev1.Namespace) []string {
	switch {
	case confinement.Opened(ns.Labels):
		return []string{"it has the Pod Security level privileged"}
	case confinement.Enforced(ns):
		return nil
	}
	var pods []confinement.Workload
	for _, pod := range c.Pods {
		if pod.Namespace == ns.Name {
			pods = append(pods, confinement.WorkloadOf(pod))
		}
	}
	slices.SortFunc(pods, func(a, b confinement.Workload) int { return strings.Compare(a.Name, b.Name) })
	needs, err := confinement.NeedsOf(pods)
	if err != nil {
		return []string{err.Error()}
	}
	for i := range needs.Machine {
		needs.Machine[i] += ", and they can change the files that it reads"
	}
	return needs.Machine
}
