package apply

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// cloneChart copies what Helm changes when it resolves aliases and conditions, so that a chart can be rendered again.
func cloneChart(original *chart.Chart) *chart.Chart {
	c, metadata := *original, *original.Metadata
	c.Metadata, metadata.Dependencies = &metadata, slices.Clone(metadata.Dependencies)
	for i, dependency := range metadata.Dependencies {
		metadata.Dependencies[i] = new(*dependency)
	}
	var subcharts []*chart.Chart
	for _, subchart := range original.Dependencies() {
		subcharts = append(subcharts, cloneChart(subchart))
	}
	c.SetDependencies(subcharts...)
	return &c
}

// digestOf covers a chart's files, without their times, and the values.
func digestOf(c *chart.Chart, values map[string]any) (string, error) {
	var parts []string
	for _, file := range slices.Concat(c.Templates, c.Files) {
		parts = append(parts, fmt.Sprintf("%s %x", file.Name, sha256.Sum256(file.Data)))
	}
	for _, subchart := range c.Dependencies() {
		digest, err := digestOf(subchart, nil)
		if err != nil {
			return "", err
		}
		parts = append(parts, digest)
	}
	slices.Sort(parts)
	if len(values) == 0 {
		values = nil
	}
	all, err := json.Marshal([]any{parts, c.Metadata, c.Values, c.Schema, values})
	return fmt.Sprintf("%.16x", sha256.Sum256(all)), err
}

// definitionsOf reads the crds directories of a chart and of its enabled subcharts.
func definitionsOf(c *chart.Chart, values map[string]any) (all []*object, _ error) {
	c = cloneChart(c)
	if err := chartutil.ProcessDependencies(c, values); err != nil {
		return nil, err
	}
	for _, crd := range c.CRDObjects() {
		objects, err := decode(bytes.NewReader(crd.File.Data))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", crd.Filename, err)
		}
		all = append(all, objects...)
	}
	return all, nil
}

// capabilities are those of the cluster, with the kinds that a revision defines.
func (a *Applier) capabilities(kinds map[schema.GroupKind]*object) (*common.Capabilities, error) {
	server, err := a.discovery.ServerVersion()
	if err != nil {
		return nil, fmt.Errorf("ask for the version of Kubernetes: %w", err)
	}
	versions, err := action.GetVersionSet(a.discovery)
	if err != nil {
		return nil, err
	}
	for kind, crd := range kinds {
		for _, version := range versionsOf(crd) {
			versions = append(versions, kind.Group+"/"+version, kind.Group+"/"+version+"/"+kind.Kind)
		}
	}
	return &common.Capabilities{
		APIVersions: versions, HelmVersion: common.DefaultCapabilities.HelmVersion,
		KubeVersion: common.KubeVersion{Version: server.GitVersion, Major: server.Major, Minor: server.Minor},
	}, nil
}
