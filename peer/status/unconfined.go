package status

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/objects/confinement"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// unconfined names the people who were given one namespace, and can become root from there. That is a warning, unless an
// administrator has chosen a Pod Security level for the namespace.
func (c comparison) unconfined() (all []admin.Problem) {
	for _, ns := range c.Namespaces {
		people, reasons := c.rootsIn(ns)
		if len(people) == 0 {
			continue
		}
		p := admin.Problem{
			ID: "unconfined", Severity: admin.Remark,
			What: fmt.Sprintf("lets %s become root on every machine: %s", joined(people, "and"), strings.Join(reasons, "; ")),
			Do:   fmt.Sprintf("if that is not meant, remove the cause, or their roles: `rookery -n %s get rolebindings -o wide`", ns.Name),
		}
		if ns.Labels[podoptions.EnforceLabel] == "" {
			p.Severity = admin.Warning
			p.Do += fmt.Sprintf("; or accept it: `rookery label namespace %s %s=privileged`", ns.Name, podoptions.EnforceLabel)
		}
		all = append(all, c.about("Namespace", ns, p))
	}
	return all
}

// rootsIn returns those people and the reasons, sorted.
func (c comparison) rootsIn(ns *corev1.Namespace) (people, reasons []string) {
	shared := sync.OnceValue(func() []string { return c.waysOutOf(ns) })
	for _, b := range c.RBAC.RoleBindings {
		if b.Namespace != ns.Name || !slices.ContainsFunc(b.Subjects, confinement.IsPerson) {
			continue
		}
		rules := c.RBAC.Rules(ns.Name, b.RoleRef)
		if !rules.RunPods() {
			continue
		}
		why := append(c.RBAC.Escapes(ns.Name, rules), shared()...)
		for _, s := range b.Subjects {
			if len(why) > 0 && confinement.IsPerson(s) {
				people, reasons = append(people, fmt.Sprintf("%s %q", strings.ToLower(s.Kind), s.Name)), append(reasons, why...)
			}
		}
	}
	slices.Sort(people)
	slices.Sort(reasons)
	return slices.Compact(people), slices.Compact(reasons)
}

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
