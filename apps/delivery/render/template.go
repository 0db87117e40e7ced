package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sort"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

type templateOptions struct {
	crds        bool
	hooks       []string // the events whose hooks are wanted
	apiVersions []string // besides those of Kubernetes
}

// templateRelease is `helm template --skip-tests`. It leaves the release's chart as it is.
func templateRelease(ctx context.Context, release Release, o templateOptions) ([]*unstructured.Unstructured, error) {
	original, is := release.Chart.(*chart.Chart)
	if !is {
		return nil, errors.New("its chart is of an unknown version")
	}
	var files []*archive.BufferedFile
	for _, file := range original.Raw {
		files = append(files, &archive.BufferedFile{Name: file.Name, Data: file.Data})
	}
	c, err := loadChart(files)
	if err != nil {
		return nil, err
	}
	if err := chartutil.ProcessDependencies(c, release.Values); err != nil {
		return nil, err
	}
	// The schema is not checked: it may refer to URLs, and unknown variables do not fit it.
	options := common.ReleaseOptions{Name: release.Name, Namespace: release.Namespace, Revision: 1, IsInstall: true}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.APIVersions = slices.Concat(capabilities.APIVersions, o.apiVersions)
	values, err := util.ToRenderValuesWithSchemaValidation(c, release.Values, options, capabilities, true)
	if err != nil {
		return nil, err
	}
	texts, err := engine.Engine{}.RenderWithContext(ctx, c, values)
	if err != nil {
		return nil, err
	}
	for _, crd := range c.CRDObjects() {
		if o.crds {
			texts[crd.Filename] = string(crd.File.Data)
		}
	}
	return parseTemplates(texts, o)
}

func parseTemplates(texts map[string]string, o templateOptions) (objects []*unstructured.Unstructured, err error) {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if path.Base(name) == "NOTES.txt" {
			continue
		}
		if objects, err = appendManifests(objects, texts[name]); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return slices.DeleteFunc(objects, func(object *unstructured.Unstructured) bool {
		events := object.GetAnnotations()["helm.sh/hook"]
		return events != "" && !slices.ContainsFunc(o.hooks, func(event string) bool { return strings.Contains(events, event) })
	}), nil
}

func appendManifests(objects []*unstructured.Unstructured, text string) ([]*unstructured.Unstructured, error) {
	manifests := releaseutil.SplitManifests(text)
	order := releaseutil.BySplitManifestsOrder(slices.Collect(maps.Keys(manifests)))
	sort.Sort(order)
	for _, key := range order {
		o := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(manifests[key]), &o.Object); err != nil {
			return nil, err
		}
		if len(o.Object) > 0 {
			objects = append(objects, o)
		}
	}
	return objects, nil
}
