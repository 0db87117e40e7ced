package dockerapi

import (
	"context"
	"net/http"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// revealLabels replaces each [compose.LabelReference] by its value, if the caller may read that. Other callers see the
// reference.
func (c Caller) revealLabels(ctx context.Context, all []*instance) error {
	secrets := map[string]*v1.Secret{}
	for _, one := range all {
		for name, value := range one.Labels {
			key, hidden := compose.LabelKey(value)
			if !hidden {
				continue
			}
			namespace := one.pod.Namespace
			if secrets[namespace] == nil {
				secrets[namespace] = &v1.Secret{}
				err := c.call(ctx, http.MethodGet, "/api/v1/namespaces/"+namespace+"/secrets/"+carried.LabelsSecret, nil, secrets[namespace])
				if err != nil && codeOf(err) != http.StatusNotFound && codeOf(err) != http.StatusForbidden {
					return err
				}
			}
			if text, found := secrets[namespace].Data[key]; found {
				one.Labels[name] = string(text)
			}
		}
	}
	return nil
}
