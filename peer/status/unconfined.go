package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/rundigitalplatform/rookery/internal/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/internal/objects/confinement"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// unconfined names the people who were given one namespace, and can become root from there. That is a warning if one
// is a local user and nobody has chosen a Pod Security level, and otherwise a remark.
func (c comparison) unconfined() (all []admin.Problem) {
	for _, ns := range c.Namespaces {
		people, reasons, cures := c.rootsIn(ns)
		if len(people) == 0 {
			continue
		}
		p := admin.Problem{
			ID: "unconfined", Severity: admin.Remark,
			What: fmt.Sprintf("lets %s become root on every machine: %s", joined(people, "and"), strings.Join(reasons, "; ")),
			Do:   fmt.Sprintf("if that is not meant, remove the cause, or their roles: `rookery -n %s get rolebindings -o wide`", ns.Name),
		}
		if len(cures) > 0 && ns.Labels[podoptions.EnforceLabel] == "" {
			p.Severity = admin.Warning
			p.Do = "confine the namespace, which stops no workload: " + slices.Min(cures) + "; or accept it, by adding --unconfined"
		}
		all = append(all, c.about("Namespace", ns, p))
	}
	return all
}

// rootsIn returns those people and the reasons, sorted, and the commands that repeat the grants of local users.
func (c comparison) rootsIn(ns *corev1.Namespace) (people, reasons, cures []string) {
	for _, b := range c.RBAC.RoleBindings {
		if b.Namespace != ns.Name || !slices.ContainsFunc(b.Subjects, isPerson) {
			continue
		}
		rules := c.RBAC.Rules(ns.Name, b.RoleRef)
		if !rules.RunPods() {
			continue
		}
		why := c.RBAC.Escapes(ns.Name, rules)
		if !confinement.Enforced(ns) {
			why = append(why, "it does not enforce the Pod Security level baseline")
		}
		for _, s := range b.Subjects {
			if len(why) == 0 || !isPerson(s) {
				continue
			}
			people, reasons = append(people, fmt.Sprintf("%s %q", strings.ToLower(s.Kind), s.Name)), append(reasons, why...)
			// A namespace's admin writes bindings, so only harmless names get into a command.
			if name, local := strings.CutPrefix(s.Name, accounts.Prefix); local && s.Kind == rbacv1.UserKind &&
				b.RoleRef.Kind == "ClusterRole" && accounts.CheckName(name) == nil {
				cures = append(cures, fmt.Sprintf("`rookery users grant %s --role %s -n %s`", name, b.RoleRef.Name, ns.Name))
			}
		}
	}
	slices.Sort(people)
	slices.Sort(reasons)
	return slices.Compact(people), slices.Compact(reasons), cures
}

func isPerson(s rbacv1.Subject) bool {
	return s.Kind != rbacv1.ServiceAccountKind && !strings.HasPrefix(s.Name, "system:")
}
