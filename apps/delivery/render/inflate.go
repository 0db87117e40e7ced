package render

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// inflateCharts turns a kustomization's helmCharts into resources, as `kustomize build --enable-helm` does by running
// `helm template`. They are objects that it can patch, and no releases.
func (k *kustomizeFiles) inflateCharts(spec *types.Kustomization, dir string) error {
	home := path.Join(dir, cmp.Or(cmp.Or(spec.HelmGlobals, &types.HelmGlobals{}).ChartHome, types.HelmDefaultHome))
	for _, entry := range spec.HelmCharts {
		entry.Namespace = cmp.Or(entry.Namespace, spec.Namespace, k.Namespace)
		content, err := k.inflate(entry, dir, home)
		if err != nil {
			return fmt.Errorf("helmCharts: %s: %w", entry.Name, err)
		}
		spec.Resources = append(spec.Resources, k.generate(dir, content))
	}
	spec.HelmCharts, spec.HelmGlobals = nil, nil
	return nil
}

func (k *kustomizeFiles) inflate(entry types.HelmChart, dir, home string) ([]byte, error) {
	if entry.NameTemplate != "" || entry.ValuesMerge != "" && entry.ValuesMerge != "override" {
		return nil, errors.New("nameTemplate and valuesMerge are not supported: use releaseName and additionalValuesFiles")
	}
	values, err := k.inflationValues(entry, dir)
	if err != nil {
		return nil, err
	}
	files, err := k.inflationChart(entry, home)
	if err != nil {
		return nil, err
	}
	chart, err := loadChart(files)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(entry.ReleaseName, "release-name") // the default of `helm template`
	release := Release{Namespace: entry.Namespace, Name: name, Chart: chart, Values: values}
	options := templateOptions{crds: entry.IncludeCRDs, apiVersions: entry.ApiVersions}
	if !entry.SkipHooks { // as a plain Job, a hook for deleting would uninstall at once
		options.hooks = []string{"install", "upgrade"}
	}
	var outputs [2][]byte
	for i := range outputs {
		objects, err := templateRelease(k.ctx, release, options)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			text, err := yaml.Marshal(o.Object)
			if err != nil {
				return nil, err
			}
			outputs[i] = slices.Concat(outputs[i], []byte("---\n"), text)
		}
	}
	if !bytes.Equal(outputs[0], outputs[1]) {
		return nil, errors.New("the chart makes random values, so its passwords or certificates would change whenever " +
			"it is applied: set them in its values, or make it a HelmRelease")
	}
	return outputs[0], nil
}

// inflationValues has Kustomize's order: valuesFile, valuesInline, additionalValuesFiles.
func (k *kustomizeFiles) inflationValues(entry types.HelmChart, dir string) (map[string]any, error) {
	anchor := func(files ...string) (anchored []string) {
		for _, file := range files {
			if file != "" {
				anchored = append(anchored, "/"+path.Join(dir, file))
			}
		}
		return anchored
	}
	first, err := k.values(anchor(entry.ValuesFile), entry.ValuesInline)
	if err != nil {
		return nil, err
	}
	additional, err := k.values(anchor(entry.AdditionalValuesFiles...), nil)
	if err != nil {
		return nil, err
	}
	return asHelmReads(loader.MergeMaps(first, additional))
}

func (k *kustomizeFiles) inflationChart(entry types.HelmChart, home string) (chartTree, error) {
	if entry.Repo != "" && entry.Version != "" {
		home = path.Join(home, entry.Name+"-"+entry.Version)
	}
	if local := path.Join(home, entry.Name); entry.Repo == "" || k.has(local) {
		return k.chartFiles(k.ctx, local, nil)
	}
	return k.chartOf(k.ctx, releaseSpec{Chart: entry.Name, Repository: entry.Repo, Version: entry.Version})
}
