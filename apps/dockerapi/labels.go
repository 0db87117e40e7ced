package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// labelPrefix begins the labels that Docker Compose gives containers and volumes.
const labelPrefix = "com.docker.compose."

// addComposeLabels adds the labels that the container of a project has under Docker Compose.
func (c *instance) addComposeLabels() error {
	for key, value := range c.Template.Annotations {
		if !strings.Contains(key, "rookery.io/") && !strings.Contains(key, "kubernetes.io/") { // these may have variables
			c.labels[key] = value
		}
	}
	var byService map[string]map[string]string
	err := json.Unmarshal([]byte(cmp.Or(c.Template.Annotations[compose.LabelsAnnotation], "{}")), &byService)
	maps.Copy(c.labels, byService[c.Service])
	oneOff := "False"
	if c.OneOff {
		oneOff = "True"
	}
	for key, value := range map[string]string{
		"project": c.Workload.Project, "service": c.Service, "container-number": strconv.Itoa(c.Number), "oneoff": oneOff,
		"version": composeVersion, "config-hash": c.ConfigHash, "project.working_dir": c.in.directory(),
		"project.config_files": strings.ReplaceAll(c.in.record["files"], "\n", ","),
	} {
		c.labels[labelPrefix+key] = value
	}
	return err
}

// revealLabels replaces each [compose.LabelReference] by its value, if the caller may read that. Other callers see the
// reference.
func (c Caller) revealLabels(ctx context.Context, all []*instance) error {
	secrets := map[string]*v1.Secret{}
	for _, one := range all {
		for name, value := range one.labels {
			key, hidden := compose.LabelKey(value)
			if !hidden {
				continue
			}
			namespace := one.Namespace
			if secrets[namespace] == nil {
				secrets[namespace] = &v1.Secret{}
				err := c.call(ctx, http.MethodGet, "/api/v1/namespaces/"+namespace+"/secrets/"+carried.LabelsSecret, nil, secrets[namespace])
				if err != nil && codeOf(err) != http.StatusNotFound && codeOf(err) != http.StatusForbidden {
					return err
				}
			}
			if text, found := secrets[namespace].Data[key]; found {
				one.labels[name] = string(text)
			}
		}
	}
	return nil
}
