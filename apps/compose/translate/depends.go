package translate

import (
	"encoding/json"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Condition converts a condition of depends_on to the condition of a pod's dependency.
func Condition(declared string) podoptions.Condition {
	switch declared {
	case types.ServiceConditionHealthy:
		return podoptions.WhenHealthy
	case types.ServiceConditionCompletedSuccessfully:
		return podoptions.WhenCompleted
	}
	return podoptions.WhenStarted
}

// setDependencies has a service wait for the enabled ones that it depends on: behind a scheduling gate for those of
// other pods, and on its peer for those of its own.
func (t *translation) setDependencies(s *service) {
	for _, name := range t.dependenciesOf(s.Name) {
		on, declared := t.serviceNamed(name), s.DependsOn[name]
		d := podoptions.Dependency{Container: on.container.Name, Condition: Condition(declared.Condition), Optional: !declared.Required}
		if d.Condition == podoptions.WhenHealthy && slices.Equal(on.options.Healthcheck.Test, []string{podoptions.TestNone}) {
			t.warn(s.key("depends_on"), "the health check of %s is disabled, so it counts as healthy once it has started", name)
		}
		switch {
		case on.pod == s.pod:
		case slices.Index(t.pods, on.pod) > slices.Index(t.pods, s.pod):
			t.warn(s.key("depends_on"), "it does not wait for %s, whose pod waits for its own: "+
				"services that share a network start as one pod", name)
			continue
		default:
			d.Kind, d.Name = on.pod.kind, on.pod.name
			if spec := &s.pod.template.Spec; !podoptions.Gated(spec) {
				spec.SchedulingGates = append(spec.SchedulingGates, v1.PodSchedulingGate{Name: podoptions.Gate})
			}
		}
		s.options.DependsOn = append(s.options.DependsOn, d)
	}
}

// followUpdates has a service with `restart: true` on a dependency replaced whenever that is. It runs when the pods are
// complete, and in their order, so that a change reaches the end of a chain.
func (t *translation) followUpdates() {
	for _, s := range t.services() {
		for _, name := range t.dependenciesOf(s.Name) {
			on := t.serviceNamed(name)
			i := slices.IndexFunc(s.options.DependsOn, func(d podoptions.Dependency) bool {
				return d.Name == on.pod.name && d.Container == on.container.Name
			})
			if i >= 0 && s.DependsOn[name].Restart {
				s.options.DependsOn[i].Revision = t.revisionOf(on.pod)
			}
		}
	}
}

// revisionOf changes with all that makes up the pod's template.
func (t *translation) revisionOf(p *pod) string {
	parts := []any{p.template, p.options}
	for _, s := range p.services {
		parts = append(parts, s.container, s.options)
	}
	text, err := json.Marshal(parts)
	if err != nil {
		t.refuse("services."+p.services[0].Name, "its pod cannot be written: %v", err)
	}
	return hashOf(string(text))
}
