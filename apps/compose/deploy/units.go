package deploy

import (
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/api/container"
)

// unit is one service of a workload, with all its replicas: what a verb acts on.
type unit struct {
	key
	container.Member
}

// units returns those of these services, or of all, each after those that it depends on.
func (s *snapshot) units(services []string, oneOffs bool) []unit {
	all := inOrder(s.workloads)
	if oneOffs {
		all = append(all, s.oneOffs...)
	}
	return filter(unitsOf(all), func(u unit) bool { return len(services) == 0 || slices.Contains(services, u.Service) })
}

func unitsOf(all []*workload) (units []unit) {
	for _, w := range all {
		for _, m := range w.Services {
			units = append(units, unit{w.key(), m})
		}
	}
	return units
}

func (u unit) is(other unit) bool { return u.key == other.key && u.Service == other.Service }

// containersOf returns none if the unit's workload is gone.
func (s *snapshot) containersOf(u unit) []container.Container {
	if w := s.workload(u.key); w != nil {
		return filter(w.Containers(), func(c container.Container) bool { return c.Service == u.Service })
	}
	return nil
}

// needs returns the services that a unit depends on, directly or not.
func (s *snapshot) needs(u unit) map[string]bool {
	needed, all := map[string]bool{}, unitsOf(s.workloads)
	for open := []container.Member{u.Member}; len(open) > 0; open = open[1:] {
		for _, other := range all {
			if _, direct := open[0].DependsOn[other.Service]; direct && !needed[other.Service] {
				needed[other.Service], open = true, append(open, other.Member)
			}
		}
	}
	return needed
}

// withDependencies returns the services of some units, and all services that they depend on.
func (s *snapshot) withDependencies(units []unit) []string {
	services := servicesOf(units)
	for _, u := range units {
		services = slices.AppendSeq(services, maps.Keys(s.needs(u)))
	}
	return services
}

// withRestarted adds the units that depend on one of the units with `restart: true`, directly or not.
func (s *snapshot) withRestarted(units []unit) []unit {
	for _, u := range s.units(nil, false) { // each comes after those that it depends on
		if !slices.ContainsFunc(units, u.is) && slices.ContainsFunc(units, u.restartsWith) {
			units = append(units, u)
		}
	}
	return units
}

// companions returns the units that run in the network of a unit, without the one that owns it.
func (s *snapshot) companions(u unit) []unit {
	if w := s.workload(u.key); w != nil && w.Services[0].Service == u.Service {
		return unitsOf([]*workload{w})[1:]
	}
	return nil
}

// withCompanions adds those that run in the network of one of the units. Docker would leave them without a network. Here
// it outlasts its owner, so that they would go on without their VPN.
func (p *Project) withCompanions(s *snapshot, units []unit) []unit {
	for _, owner := range units {
		for _, u := range s.companions(owner) {
			if !slices.ContainsFunc(units, u.is) && slices.ContainsFunc(s.containersOf(u), container.Container.Active) {
				p.note(servicePath(u.Service), "is in the network of %s, and ends with it", owner.Service)
				units = append(units, u)
			}
		}
	}
	return units
}

// inOrder sorts workloads so that each comes after those that it depends on.
func inOrder(all []*workload) (sorted []*workload) {
	for len(all) > 0 {
		last := unneeded(all)
		sorted = slices.Concat(last, sorted)
		all = filter(all, func(w *workload) bool { return !slices.Contains(last, w) })
	}
	return sorted
}

// unneeded are the workloads on which none of the others depends. Services of two pods may depend on each other both
// ways: neither pod then holds the other.
func unneeded(all []*workload) []*workload {
	needs := map[*workload][]*workload{}
	for _, w := range all {
		needs[w] = withAll([]*workload{w}, all, (*workload).dependsOn)
	}
	return filter(all, func(w *workload) bool {
		return !slices.ContainsFunc(all, func(other *workload) bool {
			return slices.Contains(needs[other], w) && !slices.Contains(needs[w], other)
		})
	})
}

func keysOf(all []*workload) (keys []key) {
	for _, w := range all {
		keys = append(keys, w.key())
	}
	return keys
}

func servicesOf(units []unit) (names []string) {
	for _, u := range units {
		names = append(names, u.Service)
	}
	return names
}
