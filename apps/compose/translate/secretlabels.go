package translate

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// secretLabel returns the key of a label's value in [carried.LabelsSecret], or "" if the value has no secret. Rookery's
// own annotations are never hidden, because its controllers read them.
func (t *translation) secretLabel(service, section, name, value string) string {
	section, _, _ = strings.Cut(section, ".") // secrets are known by the service's top-level keys
	if strings.Contains(name, "rookery.io/") || !secretsOf(t.project).within(value, "services."+service+"."+section) {
		return ""
	}
	return hashOf(service, section, name)
}

// shownLabel returns what an annotation has for the value of a label.
func (t *translation) shownLabel(s *service, section, name, value string) string {
	key := t.secretLabel(s.Name, section, name, value)
	if key == "" {
		return value
	}
	t.requireHiding(s, section)
	return compose.LabelReference(key, hashOf(t.plan.Namespace, key, value))
}

// addLabelsSecret adds [carried.LabelsSecret] if a label needs it. It covers the services of inactive profiles too, since
// they may be running.
func (t *translation) addLabelsSecret() {
	data := map[string][]byte{}
	for service, config := range t.project.AllServices() {
		sections := map[string]types.Labels{"labels": config.Labels, "annotations": types.Labels(config.Annotations)}
		if config.Deploy != nil {
			sections["deploy.labels"] = config.Deploy.Labels
		}
		for section, labels := range sections {
			for name, value := range labels {
				if key := t.secretLabel(service, section, name, value); key != "" {
					data[key] = []byte(value)
				}
			}
		}
	}
	if len(data) > 0 {
		t.add(&v1.Secret{ObjectMeta: t.meta(carried.LabelsSecret), Data: data})
	}
}
