package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
)

// duplicateContainers are the Compose services that run under one container name. `compose up` refuses that, but an
// earlier version did not, and two commands at once can both pass its check. Only a person knows which one is meant.
func (c comparison) duplicateContainers() (all []adminwire.Problem) {
	delegated := map[string]bool{}
	for _, ns := range c.Namespaces {
		delegated[ns.Name] = c.RBAC.Delegated(ns)
	}
	type scoped struct{ namespace, name string } // the administrators' projects share the namespace ""
	byName := map[scoped][]container.Named{}
	for _, n := range c.runningContainers() {
		key := scoped{name: n.Name}
		if delegated[n.Namespace] {
			key.namespace = n.Namespace
		}
		byName[key] = append(byName[key], n)
	}
	problems := map[string]adminwire.Problem{} // one for each workload
	for _, same := range byName {
		slices.SortFunc(same, func(a, b container.Named) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
		})
		for _, n := range same[1:] {
			p := c.about(n.Kind, &metav1.ObjectMeta{Namespace: n.Namespace, Name: n.Workload}, duplicate(n, same[0]))
			if have, ok := problems[p.ID]; !ok || p.What < have.What {
				problems[p.ID] = p
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(problems)) {
		all = append(all, problems[id])
	}
	return all
}

func duplicate(n, other container.Named) adminwire.Problem {
	const what = "runs the container %q of service %q, and so does %s: they may write to the same data"
	p := adminwire.Problem{
		ID: "container-name", Patience: settleTime,
		What: fmt.Sprintf(what, n.Name, n.Service, fmt.Sprintf("service %q", other.Service)),
		Do: "if a service was renamed, run `rookery compose up -d --remove-orphans` in the project's directory; " +
			"otherwise give one of the two another container_name",
	}
	if other.Namespace != n.Namespace {
		p.What = fmt.Sprintf(what, n.Name, n.Service, fmt.Sprintf("service %q of project %s", other.Service, other.Project))
		p.Redacted = fmt.Sprintf(what, n.Name, n.Service, "another project")
		p.Do = "give one of the two another container_name, or remove one project with `rookery compose down`"
	}
	return p
}

// runningContainers are those of the Compose services that are not stopped and have not ended.
func (c comparison) runningContainers() (all []container.Named) {
	add := func(kind string, obj metav1.Object, runs bool) {
		if ns := obj.GetNamespace(); runs && obj.GetLabels()[compose.ProjectLabel] == ns {
			all = append(all, container.NamesOf(cmp.Or(c.ProjectNames[ns], ns), kind, obj)...)
		}
	}
	for _, d := range c.Deployments {
		add("Deployment", d, ptr.Deref(d.Spec.Replicas, 1) > 0)
	}
	for _, d := range c.DaemonSets {
		add("DaemonSet", d, d.Status.DesiredNumberScheduled > 0)
	}
	for _, j := range c.Jobs {
		add("Job", j, j.Status.Active > 0)
	}
	return all
}
