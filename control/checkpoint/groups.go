package checkpoint

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Part is some of the claims and workloads of a Checkpoint. Both lists are sorted.
type Part struct {
	Claims []string `json:"claims,omitempty"`
	// Workloads are KIND/NAME.
	Workloads []string `json:"workloads,omitempty"`
}

// With returns what either has.
func (p Part) With(other Part) Part {
	return Part{union(p.Claims, other.Claims), union(p.Workloads, other.Workloads)}
}

// VolumeGroup is claims that go back together or not at all, with the workloads that use them. Claims are joined by a
// workload that mounts them, and by the [LinkAnnotation] of one that is failing. A workload without claims is a group
// by itself.
type VolumeGroup struct {
	Part
	// Outcome is that of these workloads alone. It leaves out the serving that a link has waived.
	Outcome
	// Serving names a workload whose old or unchanged version has served, if OldServes is true.
	Serving string
	// Pending: a new version in it has yet to prove itself. Probation is as in [Usage].
	Pending, Probation bool
	// Unknown: the pods were not watched all the time since the snapshots, or these are too old.
	Unknown bool
	// Restored: it has gone back, or is going.
	Restored bool
}

// Policy says which groups go back without a person's command.
type Policy string

const (
	// IfUnserved restores a group in which a new version has run, and nothing has served.
	IfUnserved Policy = "Unserved"
	// IfFailed also restores one in which old versions of the update's workloads have served.
	IfFailed Policy = "Failed"
)

// Undecided tells whether the group will go back under a policy, if its new version runs and fails.
func (g VolumeGroup) Undecided(policy Policy) bool {
	return g.Pending && !g.Restored && g.Stays(policy) == ""
}

// Stays says why the group's data may have acknowledged writes that a policy does not take back; "": it has none.
func (g VolumeGroup) Stays(policy Policy) string {
	switch {
	case g.Served:
		return "the new version was ready, could be reached, or has done its work"
	case g.Other != "":
		return "the pod " + g.Other + " has used it too"
	case g.OldServes && (policy != IfFailed || !g.Started && !g.Pending):
		return cmp.Or(g.Serving, "the old version") + " kept serving"
	case g.Unknown:
		return "it is not known whether a pod has served requests with it"
	}
	return ""
}

// GoesBack tells whether the group has data that a policy restores now.
func (g VolumeGroup) GoesBack(policy Policy) bool {
	return g.Undecided(policy) && g.Started && len(g.Claims) > 0
}

// Groups divides the volumes, and the workloads that were observed, by what the status says.
func (c *Checkpoint) Groups() (all []VolumeGroup) {
	usage := c.Status.Outcome.Usage
	var parts []Part
	join := func(p Part) {
		var apart []Part
		for _, other := range parts {
			if intersect(other.Claims, p.Claims) || intersect(other.Workloads, p.Workloads) {
				p = p.With(other)
			} else {
				apart = append(apart, other)
			}
		}
		parts = append(apart, p)
	}
	for _, v := range c.Status.Volumes {
		join(Part{Claims: []string{v.Claim}})
	}
	keys := slices.Sorted(maps.Keys(usage))
	for _, key := range keys {
		join(Part{Claims: usage[key].Claims, Workloads: slices.DeleteFunc(slices.Clone(keys), func(other string) bool {
			return other != key && !(usage[key].Failing() && usage[key].links(other))
		})})
	}
	for _, p := range parts {
		all = append(all, c.judge(p))
	}
	return all
}

// GroupOf returns the group of a workload. One of which no pod was observed yet is pending, and alone.
func (c *Checkpoint) GroupOf(kind, name string) VolumeGroup {
	for _, g := range c.Groups() {
		if slices.Contains(g.Workloads, kind+"/"+name) {
			return g
		}
	}
	g := c.judge(Part{Workloads: []string{kind + "/" + name}})
	g.Pending = c.Undecided()
	return g
}

func (c *Checkpoint) judge(p Part) VolumeGroup {
	seen := c.Status.Outcome
	g := VolumeGroup{Part: p, Unknown: !seen.Tracked}
	g.Taken = c.Status.Phase == Taken || c.Restored()
	g.Restored = c.Restored() && (seen.Restored == nil || intersect(p.Claims, seen.Restored.Claims) ||
		len(p.Claims) == 0 && intersect(p.Workloads, seen.Restored.Workloads))
	for _, key := range p.Workloads {
		u := seen.Usage[key]
		g.Started, g.Pending = g.Started || u.Started, g.Pending || u.pending()
		waived, client := c.waived(key)
		if waived {
			continue
		}
		g.Other = cmp.Or(g.Other, client)
		g.Served, g.Probation = g.Served || u.Served || u.Exposed, g.Probation || u.Probation
		if u.Stayed == "" {
			continue
		}
		g.OldServes, g.Serving = true, cmp.Or(g.Serving, key)
		kind, name, _ := strings.Cut(key, "/")
		if _, listed := c.Workload(kind, name); !listed {
			g.Other = u.Stayed
		}
	}
	return g
}

// waived tells whether a workload's serving does not count, because a failing one links it. The old version of that one
// is in the same group, and counts there. Another client that links it and has served prevents that, and is named.
func (c *Checkpoint) waived(workload string) (waived bool, client string) {
	usage := c.Status.Outcome.Usage
	for key, u := range usage {
		switch {
		case key == workload || !u.links(workload):
		case u.Failing() && !usage[workload].links(key): // two must not waive each other
			waived = true
		case u.Served || u.Probation || u.Stayed != "":
			client = max(client, cmp.Or(u.Stayed, "of "+key))
		}
	}
	if !waived {
		return false, ""
	}
	return client == "", client
}

// Selection is what a [Request] restores.
type Selection struct {
	Part
	// Probation: a group is left out because of [Usage.Probation], and may be selected a moment later.
	Probation bool
}

// Select applies a request to what the status says. Without claims, there is nothing to restore.
func (c *Checkpoint) Select(request Request) (s Selection) {
	seen, served := c.Status.Outcome, false
	for _, g := range c.Groups() {
		if g.Restored || len(g.Claims) == 0 || len(request.Claims) > 0 && !intersect(g.Claims, request.Claims) ||
			request.Unattended != "" && !g.GoesBack(request.Unattended) {
			continue
		}
		if g.Probation && request.Unattended != "" {
			s.Probation = true
			continue
		}
		s.Part = s.With(g.Part)
		for _, key := range g.Workloads {
			u := seen.Usage[key]
			served = served || u.Served || u.Stayed != ""
		}
	}
	whole := len(request.Claims) == 0 && request.Unattended == ""
	for _, w := range c.Spec.Workloads {
		if whole && !c.RestoredFor(w.Kind, w.Name) {
			s.Workloads = union(s.Workloads, []string{w.Kind + "/" + w.Name})
		}
	}
	for _, job := range seen.Jobs { // one without claims may be migrating a database that goes back
		if whole || served && len(seen.Usage["Job/"+job].Claims) == 0 {
			s.Workloads = union(s.Workloads, []string{"Job/" + job})
		}
	}
	return s
}

// Restorable tells whether it has volumes that have not gone back, and no restore is under way.
func (c *Checkpoint) Restorable() bool {
	back := c.Status.Outcome.Restored
	return c.Status.Phase == Taken || c.Status.Phase == Released && back != nil && len(back.Claims) < len(c.Status.Volumes)
}

// RestoredFor tells whether the data of a workload has gone back, or is going.
func (c *Checkpoint) RestoredFor(kind, name string) bool {
	back := c.Status.Outcome.Restored
	return c.Restored() && (back == nil || slices.Contains(back.Workloads, kind+"/"+name))
}

// Affected are the volumes of the restore that is under way. Without one, they are all.
func (c *Checkpoint) Affected() []Volume {
	part := c.held()
	return slices.DeleteFunc(slices.Clone(c.Status.Volumes), func(v Volume) bool {
		return part != nil && !slices.Contains(part.Claims, v.Claim)
	})
}

// Affects is [Checkpoint.Affected] for one of its workloads or Jobs.
func (c *Checkpoint) Affects(kind, name string) bool {
	part := c.held()
	return part == nil || slices.Contains(part.Workloads, kind+"/"+name)
}

func (c *Checkpoint) held() *Part {
	if !c.Holding() || c.Status.Restore == nil {
		return nil
	}
	return c.Status.Restore.Part
}
