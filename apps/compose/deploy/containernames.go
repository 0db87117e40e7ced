package deploy

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/container"
)

// nameCheck refuses to start a container whose name another service has, running or stopped, as Docker does. Names are
// unique among the administrators' projects. Those of a namespace that was given to users are unique within it, so that
// a user can neither block nor learn the names of others.
type nameCheck struct {
	project *Project
	// own are the project's containers once the verb is done, and starting those of them that it starts.
	own, starting []container.Named
	// orphans are the workloads that --remove-orphans would remove.
	orphans []key
}

func namesOf(workloads ...*workload) (all []container.Named) {
	for _, w := range workloads {
		all = append(all, container.NamesOf(w.Project, w.Kind, w)...)
	}
	return all
}

// checkNames is the check of an `up`. A container that has its name and was not stopped is not refused, so that a
// project which ran twice before can still be updated. `status` reports that.
func (u *upgrade) checkNames(ctx context.Context) ([]compose.Finding, error) {
	check, replaced := nameCheck{project: u.Project}, keysOf(u.leaving)
	for _, c := range filter(u.changes, func(c *change) bool { return c.planned != nil }) {
		next := namesOf(c.planned)
		if u.options.NoRecreate && c.running != nil {
			next = namesOf(c.running)
		}
		check.own, replaced = append(check.own, next...), append(replaced, c.key())
		if c.running != nil && c.running.isActive() {
			has := namesOf(c.running)
			next = filter(next, func(n container.Named) bool { return !slices.Contains(has, n) })
		}
		check.starting = append(check.starting, next...)
	}
	for _, w := range slices.Concat(u.before.workloads, u.before.oneOffs) {
		if !slices.Contains(replaced, w.key()) {
			check.own = append(check.own, namesOf(w)...)
		}
		if isOrphan(w, u.model) {
			check.orphans = append(check.orphans, w.key())
		}
	}
	return check.refusals(ctx)
}

// checkStart is the check of a verb that has no files. starting may have a one-off container that s lacks.
func (p *Project) checkStart(ctx context.Context, s *snapshot, starting []container.Named) error {
	own := namesOf(slices.Concat(s.workloads, s.oneOffs)...)
	found, err := nameCheck{project: p, own: own, starting: starting}.refusals(ctx)
	if err != nil {
		return err
	}
	return refused(found)
}

// checkRunName checks --name before `run` brings up any dependency.
func (p *Project) checkRunName(ctx context.Context, o RunOptions) error {
	if o.Name == "" {
		return nil
	}
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	return p.checkStart(ctx, s, []container.Named{{Name: o.Name, Service: o.Service.Name}})
}

func (c nameCheck) refusals(ctx context.Context) (found []compose.Finding, _ error) {
	if len(c.starting) == 0 {
		return nil, nil
	}
	rivals, err := c.rivals(ctx)
	if err != nil && !apierrors.IsForbidden(err) { // a namespace's user is held to its own names only
		return nil, fmt.Errorf("check the container names of other projects: %w", err)
	}
	holders := slices.Concat(c.own, rivals)
	for _, n := range c.starting {
		if i := slices.IndexFunc(holders, func(h container.Named) bool { return h.Name == n.Name && h != n }); i >= 0 {
			found = append(found, refusal(servicePath(n.Service), "the container name %q is in use by %s", n.Name, c.explain(holders[i])))
		}
	}
	return found, nil
}

// explain says who has a name, and how it is freed.
func (c nameCheck) explain(holder container.Named) string {
	switch {
	case holder.Namespace != c.project.Namespace:
		return fmt.Sprintf("service %s of project %s: choose another name, or remove that project's containers with "+
			"`rookery compose -p %[2]s down`", holder.Service, holder.Project)
	case holder.Kind == kindPod:
		return fmt.Sprintf("a one-off container of service %s: choose another name, or remove it with "+
			"`rookery -n %s delete pod %s`", holder.Service, holder.Namespace, holder.Workload)
	case slices.Contains(c.orphans, key{holder.Kind, holder.Workload}):
		return fmt.Sprintf("service %s, which the files no longer have: run `rookery compose up -d --remove-orphans`, "+
			"which removes that first", holder.Service)
	}
	return fmt.Sprintf("service %s: give one of the two another container_name. If %[1]s was renamed, "+
		"`rookery compose up -d --remove-orphans` removes it", holder.Service)
}

// rivals are the containers of other projects that have one of the starting names, and count against this project.
func (c nameCheck) rivals(ctx context.Context) (rivals []container.Named, _ error) {
	others, err := c.project.othersNames(ctx)
	if err != nil {
		return nil, err
	}
	delegated := map[string]bool{}
	for _, other := range others {
		if !slices.ContainsFunc(c.starting, func(n container.Named) bool { return n.Name == other.Name }) {
			continue
		}
		for _, namespace := range []string{c.project.Namespace, other.Namespace} {
			if _, asked := delegated[namespace]; !asked {
				if delegated[namespace], err = confinement.AskDelegated(ctx, c.project.api, namespace); err != nil {
					return nil, err
				}
			}
		}
		if !delegated[c.project.Namespace] && !delegated[other.Namespace] {
			rivals = append(rivals, other)
		}
	}
	return rivals, nil
}

// othersNames are the containers of all other projects.
func (p *Project) othersNames(ctx context.Context) (all []container.Named, _ error) {
	others := metav1.ListOptions{LabelSelector: compose.ProjectLabel, FieldSelector: "metadata.name=" + recordName}
	records, err := p.api.CoreV1().ConfigMaps(metav1.NamespaceAll).List(ctx, others)
	if err != nil {
		return nil, err
	}
	projects := map[string]string{}
	for _, record := range records.Items {
		projects[record.Namespace] = compose.RecordedName(record.Namespace, record.Data)
	}
	others.FieldSelector = "metadata.namespace!=" + p.Namespace
	for _, kind := range append(workloadKinds(), kindPod) {
		if kind == kindPod {
			others.LabelSelector = container.OneOffLabel
		}
		list, err := p.resource(kind, metav1.NamespaceAll).List(ctx, others)
		if err != nil {
			return nil, err
		}
		for _, o := range list.Items {
			if project, known := projects[o.GetNamespace()]; known {
				all = append(all, container.NamesOf(project, kind, &o)...)
			}
		}
	}
	return all, nil
}
