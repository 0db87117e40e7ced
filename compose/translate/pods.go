package translate

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/podoptions"
)

// The kinds of workloads.
const (
	kindDeployment = "Deployment"
	kindDaemonSet  = "DaemonSet"
	kindJob        = "Job"
)

// makePods makes a container of each service, and groups them into pods.
func (t *translation) makePods() {
	labels := distinctLabels(slices.Collect(maps.Keys(t.project.AllServices())))
	byOwner := map[string]*pod{}
	for _, name := range t.project.ServiceNames() {
		owner := t.networkOwner(name)
		p := byOwner[owner]
		if p == nil {
			p = t.newPod(labels[owner])
			byOwner[owner] = p
			t.pods = append(t.pods, p)
		}
		s := &service{ServiceConfig: t.project.Services[name], pod: p, container: v1.Container{Name: labels[name]}}
		if name == owner {
			p.services = slices.Insert(p.services, 0, s)
		} else {
			p.services = append(p.services, s)
		}
	}
	for _, p := range t.pods {
		p.kind, p.replicas = kindDeployment, int32(p.services[0].GetScale())
		for _, s := range p.services {
			t.extension("services."+s.Name, s.Extensions, &s.extension)
			s.container.Image = s.Image
			for _, other := range t.project.Services {
				if other.DependsOn[s.Name].Condition == types.ServiceConditionCompletedSuccessfully {
					p.kind = kindJob
				}
			}
			if s.Deploy != nil && s.Deploy.Mode == "global" {
				p.kind = kindDaemonSet
			}
		}
	}
}

func (t *translation) newPod(name string) *pod {
	p := &pod{name: name, annotations: map[string]string{}}
	p.template.Labels = map[string]string{compose.ProjectLabel: t.plan.Namespace, compose.ServiceLabel: name}
	p.template.Annotations = map[string]string{}
	p.options.Volumes = map[string]*podoptions.Volume{}
	return p
}

func (t *translation) networkOwner(name string) string {
	if other, shares := strings.CutPrefix(t.project.Services[name].NetworkMode, types.ServicePrefix); shares {
		return t.networkOwner(other)
	}
	return name
}

// serviceNamed returns the enabled service of that name, or nil.
func (t *translation) serviceNamed(name string) *service {
	for _, s := range t.services() {
		if s.Name == name {
			return s
		}
	}
	return nil
}
