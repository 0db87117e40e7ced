package lifecycle

import "slices"

// group are volumes of one primary that pods use together, sorted by name. They are copied at one moment, and are
// promoted on one peer.
type group []*Record

// joins tells whether a volume can be in a group with others.
func (r *Record) joins() bool {
	return r.Made && !r.Ending && !r.Awaiting && !r.Frozen && !r.Local
}

// groups returns the groups of all records. The caller must not change the result.
func (p *planner) groups() []group {
	if p.grouped == nil {
		p.grouped = p.divide()
	}
	return p.grouped
}

// divide groups the records as they say. Pods form new groups only on the primary that serves them, which records the group
// before they write, and on every peer for an unwatched volume.
func (p *planner) divide() []group {
	sets, first := newSets(len(p.records)), map[string]int{}
	link := func(names []string, may func(*Record) bool) {
		clear(first) // by primary
		for _, name := range names {
			i, exists := p.index[name]
			if !exists || !may(&p.records[i]) {
				continue
			}
			primary := p.records[i].Primary()
			if other, has := first[primary]; has {
				sets.join(other, i)
			} else {
				first[primary] = i
			}
		}
	}
	for _, pod := range p.Pods {
		link(pod.Volumes, func(r *Record) bool {
			return r.joins() && (r.Unwatched || r.Primary() == p.Self && p.whole(group{r}))
		})
	}
	for i := range p.records {
		if i == 0 || !slices.Equal(p.records[i].Group, p.records[i-1].Group) { // all members name the same group
			link(p.records[i].Group, (*Record).joins)
		}
	}
	all := make([]group, len(p.records))
	for i := range p.records {
		first := sets.first(i)
		all[first] = append(all[first], &p.records[i])
	}
	return slices.DeleteFunc(all, func(g group) bool { return g == nil })
}

// groupOf is that of a volume; nil: there is no such volume.
func (p *planner) groupOf(name string) group {
	for _, g := range p.groups() {
		if g.has(name) {
			return g
		}
	}
	return nil
}

// parts divides a group by the pods that there are now. Volumes without any stay together.
func (p *planner) parts(g group) (all []group) {
	if len(g) == 1 {
		return []group{g}
	}
	sets, unused := newSets(len(g)), -1
	for i, r := range g {
		used := false
		for _, pod := range p.Pods {
			if pod.GivesWay() || !slices.Contains(pod.Volumes, r.Name) {
				continue
			}
			used = true
			sets.join(i, slices.IndexFunc(g, func(other *Record) bool { return slices.Contains(pod.Volumes, other.Name) }))
		}
		if !used {
			if unused < 0 {
				unused = i
			}
			sets.join(i, unused)
		}
	}
	all = make([]group, len(g))
	for i, r := range g {
		all[sets.first(i)] = append(all[sets.first(i)], r)
	}
	return slices.DeleteFunc(all, func(g group) bool { return g == nil })
}

// sets are disjoint sets of indexes, each known by its smallest.
type sets []int

func newSets(n int) sets {
	s := make(sets, n)
	for i := range s {
		s[i] = i
	}
	return s
}

func (s sets) first(i int) int {
	for s[i] != i {
		i = s[i]
	}
	return i
}

func (s sets) join(a, b int) {
	a, b = s.first(a), s.first(b)
	s[max(a, b)] = min(a, b)
}

func (g group) any(is func(*Record) bool) bool { return slices.ContainsFunc(g, is) }

func (g group) all(is func(*Record) bool) bool {
	return !g.any(func(r *Record) bool { return !is(r) })
}

func (g group) only(is func(*Record) bool) (some group) {
	for _, r := range g {
		if is(r) {
			some = append(some, r)
		}
	}
	return some
}

func (g group) has(name string) bool { return g.any(func(r *Record) bool { return r.Name == name }) }

func (g group) names() []string { return each(g, func(r *Record) string { return r.Name }) }

func (g group) epochs() []int { return each(g, func(r *Record) int { return r.Epoch().Number }) }

func each[T any](g group, of func(*Record) T) []T {
	all := make([]T, len(g))
	for i, r := range g {
		all[i] = of(r)
	}
	return all
}

// copies are the peers that have a copy of any of the volumes.
func (g group) copies() (all []string) {
	for _, r := range g {
		for _, peer := range r.Copies {
			if peer != r.Primary() && !slices.Contains(all, peer) {
				all = append(all, peer)
			}
		}
	}
	return all
}

// inSync tells whether a peer's copies of all the volumes are recorded as in sync.
func (g group) inSync(peer string) bool {
	return g.all(func(r *Record) bool { return slices.Contains(r.InSync, peer) })
}

// user is a pod that has one of the volumes or waits for it, if possible one that runs; nil: there is none.
func (p *planner) user(g group) (user *Pod) {
	for i, pod := range p.Pods {
		if (user == nil || pod.Running && (pod.Name != Journaling || !user.Running)) && slices.ContainsFunc(pod.Volumes, g.has) {
			user = &p.Pods[i]
		}
	}
	return user
}

// wanted tells whether a pod of this peer has one of the volumes, or may get it at any moment.
func (p *planner) wanted(g group) bool { return p.PodsUnknown || p.user(g) != nil }

// running tells whether a pod of this peer may have the files of one of the volumes.
func (p *planner) running(g group) bool {
	user := p.user(g)
	return p.PodsUnknown || user != nil && user.Running
}
