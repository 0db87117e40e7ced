package deploy

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// selectChanges takes from the plan what the selected services need, and sorts the workloads that the cluster has.
func (u *upgrade) selectChanges() error {
	objects, err := Objects(u.model, u.plan)
	if err != nil {
		return err
	}
	u.client.Unattended.mark(objects)
	keys := workloadsOf(u.plan, u.services)
	var chosen []*workload
	for _, o := range filter(objects, func(o *object) bool { return slices.Contains(keys, keyOf(o)) }) {
		w, err := readWorkload(u.Name, o)
		if err != nil {
			return err
		}
		chosen = append(chosen, w)
	}
	u.sortRunning(chosen)
	return u.addChanges(objects, chosen, func(o *object) bool {
		switch {
		case isWorkload(o):
			return slices.Contains(keys, keyOf(o))
		case o.GetKind() == kindClaim:
			return slices.ContainsFunc(chosen, func(w *workload) bool { return w.mounts(o.GetName()) || w.Name == workloadOf(o) })
		}
		return workloadOf(o) == "" || slices.ContainsFunc(chosen, func(w *workload) bool { return w.Name == workloadOf(o) })
	})
}

// addChanges makes a change of each object that is needed. The plan keeps the fills of the claims among them.
func (u *upgrade) addChanges(objects []*object, chosen []*workload, needed func(*object) bool) error {
	var taken []compose.Finding
	u.planned = map[key]bool{}
	for _, o := range objects {
		if u.planned[keyOf(o)] = true; !needed(o) {
			continue
		}
		if keyOf(o) == (key{kindConfigMap, recordName}) {
			u.noteOrigin(o)
		}
		c := &change{want: o, live: u.before.objects[keyOf(o)], running: u.before.workload(keyOf(o))}
		c.planned = first(chosen, func(w *workload) bool { return w.key() == keyOf(o) })
		// A claim that was restored has no labels, and a namespace may have been made for the project.
		if c.live != nil && !u.made(c.live) && o.GetKind() != kindClaim && o.GetKind() != kindNamespace {
			taken = append(taken, refusal(c.path(), "namespace %s has a %s that is not the project's: delete that, or %s",
				u.Namespace, c.key(), u.moveCure("choose another project name with -p")))
			continue
		}
		taken = append(taken, u.lacking(c)...)
		if err := c.inherit(); err != nil {
			return err
		}
		if u.client.Unattended != nil && c.planned != nil && c.running != nil {
			c.describe(withHashesOf(c.planned.Description, c.running))
		}
		if u.options.NoStart && c.planned != nil && (c.running == nil || c.running.Stopped) {
			if err := c.keepStopped(); err != nil {
				return err
			}
		}
		u.changes = append(u.changes, c)
	}
	u.plan.Fills = filter(u.plan.Fills, func(f compose.Fill) bool {
		return slices.ContainsFunc(u.changes, func(c *change) bool { return c.key() == key{kindClaim, f.Claim} })
	})
	return refused(taken)
}

// sortRunning finds the workloads that have to go, and those that are left alone.
func (u *upgrade) sortRunning(chosen []*workload) {
	var orphans []*workload
	for _, w := range u.before.workloads {
		orphan := isOrphan(w, u.model)
		switch {
		case slices.Contains(keysOf(chosen), w.key()):
		case orphan && u.options.RemoveOrphans,
			slices.ContainsFunc(chosen, func(next *workload) bool {
				return next.Name == w.Name || next.runsAny(w.serviceNames())
			}):
			u.leaving = append(u.leaving, w) // such as a Deployment whose service has become a Job
		case orphan:
			orphans = append(orphans, w)
			fallthrough
		default:
			u.others = append(u.others, w)
		}
	}
	u.others = append(u.others, filter(u.before.oneOffs, (*workload).isActive)...)
	if u.options.RemoveOrphans {
		u.leaving = append(u.leaving, filter(u.before.oneOffs, func(w *workload) bool { return w.Finished })...)
	}
	if !u.options.IgnoreOrphans {
		u.warnOfOrphans(orphans)
	}
}

func isOrphan(w *workload, model *types.Project) bool {
	return !w.runsAny(slices.Collect(maps.Keys(model.AllServices())))
}

func (p *Project) warnOfOrphans(orphans []*workload) {
	var names []string
	for _, w := range orphans {
		names = append(names, w.serviceNames()...)
	}
	if len(names) > 0 {
		p.warn("", "found orphan containers of %s. If you removed or renamed a service in your Compose file, "+
			"run this command with --remove-orphans to clean it up", strings.Join(names, ", "))
	}
}

func (w *workload) mounts(claim string) bool {
	return mounts(w.Template.Spec, claim) || replica.OfClaim(w, claim) > 0
}

func mounts(spec v1.PodSpec, claim string) bool {
	return claim != "" && slices.ContainsFunc(spec.Volumes, func(v v1.Volume) bool { return claimref.Named(&v) == claim })
}

// withoutNamespace goes on for a user who has a namespace, and may not change it.
func (u *upgrade) withoutNamespace(c *change) {
	c.action = keep
	var has map[string]string
	if c.live != nil {
		has = c.live.GetLabels()
	}
	isExternal := func(n types.NetworkConfig) bool { return bool(n.External) }
	if !slices.ContainsFunc(slices.Collect(maps.Values(u.model.Networks)), isExternal) {
		return
	}
	for _, network := range podoptions.Networks(c.want.GetLabels()) {
		if label := podoptions.NetworkLabel + network; has[label] == "" {
			u.warn("networks", "other projects are not on %s until an administrator runs `rookery label namespace %s %s=true`",
				network, u.Namespace, label)
		}
	}
}
