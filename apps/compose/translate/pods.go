package translate

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// makePods makes a container of each service, and groups them into pods.
func (t *translation) makePods() {
	// Disabled services count, so that a profile renames nothing.
	labels := distinctLabels(slices.Collect(maps.Keys(t.project.AllServices())))
	t.byName = map[string]*service{}
	byOwner := map[string]*pod{}
	for _, name := range dependencyOrder(t.project.ServiceNames(), t.dependenciesOf) {
		owner := t.podOwner(name)
		if byOwner[owner] == nil {
			byOwner[owner] = t.newPod(labels[owner])
		}
		p := byOwner[owner]
		s := &service{ServiceConfig: t.project.Services[name], pod: p, container: v1.Container{Name: labels[name]}}
		if t.byName[name] = s; name == owner {
			p.services = slices.Insert(p.services, 0, s)
		} else {
			p.services = append(p.services, s)
		}
	}
	for _, owner := range dependencyOrder(slices.Sorted(maps.Keys(byOwner)), func(owner string) (owners []string) {
		for _, s := range byOwner[owner].services {
			for _, name := range t.dependenciesOf(s.Name) {
				owners = append(owners, t.podOwner(name))
			}
		}
		return owners
	}) {
		t.pods = append(t.pods, byOwner[owner])
	}
	for _, p := range t.pods {
		t.joinOwner(p)
		t.chooseKind(p)
		t.chooseShape(p)
		t.setHostname(p)
		for _, s := range p.services {
			t.extension("services."+s.Name, s.Extensions, &s.extension)
			t.checkSharing(s)
			t.fillContainer(s)
		}
	}
}

func (t *translation) newPod(name string) *pod {
	p := &pod{name: name, annotations: map[string]string{}}
	p.template.Labels = map[string]string{compose.ProjectLabel: t.plan.Namespace, compose.ServiceLabel: name}
	p.template.Annotations = map[string]string{}
	p.template.Spec.EnableServiceLinks, p.template.Spec.AutomountServiceAccountToken = new(false), new(false)
	p.options.Volumes = map[string]*podoptions.Volume{}
	return p
}

// dependencyOrder sorts the names so that each comes after those that it needs. A cycle is cut where it is entered.
func dependencyOrder(names []string, needs func(string) []string) (sorted []string) {
	seen := map[string]bool{}
	var visit func([]string)
	visit = func(names []string) {
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				visit(needs(name))
				sorted = append(sorted, name)
			}
		}
	}
	visit(names)
	return sorted
}

// dependenciesOf returns the enabled services that a service depends on, sorted.
func (t *translation) dependenciesOf(name string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.project.Services[name].DependsOn)), func(other string) bool {
		_, enabled := t.project.Services[other]
		return !enabled
	})
}

func (t *translation) podOwner(name string) string {
	var path []string
	for !slices.Contains(path, name) {
		path = append(path, name)
		if next := t.joined(t.project.Services[name]); next != "" {
			name = next
		}
	}
	return slices.Min(path[slices.Index(path, name):]) // more than one only in a cycle, which checkSharing refuses
}

// joined returns the service whose pod a service joins, or "". A pod has one network namespace, so for processes and
// IPC alone it only joins a service that is on the same networks.
func (t *translation) joined(s types.ServiceConfig) string {
	if t.isGuest(s) {
		return ""
	} else if other, _ := t.sharedWith(s.NetworkMode); other != "" {
		return other
	}
	for _, mode := range []string{s.Pid, s.Ipc} {
		name, _ := t.sharedWith(mode)
		other := t.project.Services[name]
		sameNetworks := slices.Equal(slices.Sorted(maps.Keys(s.Networks)), slices.Sorted(maps.Keys(other.Networks)))
		if name != "" && s.NetworkMode == other.NetworkMode && sameNetworks {
			return name
		}
	}
	return ""
}

// sharedWith reads a value of network_mode, pid or ipc. It tells whether that names a service or a container, and
// returns the service, or "" if the project has no such enabled one.
func (t *translation) sharedWith(mode string) (service string, shares bool) {
	kind, name, _ := strings.Cut(mode, ":")
	if kind != "service" && kind != "container" {
		return "", false
	}
	for _, candidate := range t.project.ServiceNames() {
		names := []string{candidate}
		if kind == "container" {
			names = []string{
				t.project.Services[candidate].ContainerName,
				t.project.Name + "-" + candidate + "-1", t.project.Name + "_" + candidate + "_1",
			}
		}
		if name != "" && slices.Contains(names, name) {
			return candidate, true
		}
	}
	return "", true
}

// checkSharing refuses a namespace of another container that is not in the service's pod.
func (t *translation) checkSharing(s *service) {
	for key, mode := range map[string]string{"network_mode": s.NetworkMode, "pid": s.Pid, "ipc": s.Ipc} {
		switch other, shares := t.sharedWith(mode); {
		case !shares, key == "network_mode" && s.pod.owner != nil:
		case other == "":
			t.refuse(s.key(key), "%q is not in this project, and only containers of one pod share a namespace: "+
				"move both into one project (include does that), and write service:NAME", mode)
		case key == "network_mode" && s == s.pod.services[0]:
			t.refuse(s.key(key), "%q leads back to this service: one of them has to have a network of its own", mode)
		case t.serviceNamed(other).pod != s.pod:
			t.refuse(s.key(key), "only containers of one pod share this namespace, and they also share their network: "+
				"give it the networks of %s, or write network_mode: service:%[1]s", other)
		case key != "network_mode" && s.NetworkMode == "" && s != s.pod.services[0]:
			t.note(s.key(key), "it runs in one pod with %s, so the two also share their address and ports", other)
		}
	}
}

// serviceNamed returns the enabled service of that name, or nil.
func (t *translation) serviceNamed(name string) *service {
	return t.byName[name]
}
