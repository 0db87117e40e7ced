package render

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"go.yaml.in/yaml/v3"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"k8s.io/apimachinery/pkg/util/json"
	strictjson "sigs.k8s.io/json"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// releaseSpec is that of a HelmRelease document.
type releaseSpec struct {
	Chart       string         `json:"chart"`
	Repository  string         `json:"repository"`
	Version     string         `json:"version"`
	Values      map[string]any `json:"values"`
	ValuesFiles []string       `json:"valuesFiles"`
}

func isRelease(apiVersion, kind string) bool {
	return apiVersion == delivery.APIVersion && kind == delivery.KindHelmRelease
}

// anchorRelease makes the paths in a HelmRelease, or in a patch of one, begin at the top. So each stays relative to the
// file that has it, whatever Kustomize merges. It tells whether the document is one.
func anchorRelease(top *yaml.Node, dir string) bool {
	if !isRelease(document.String(top, "apiVersion"), document.String(top, "kind")) {
		return false
	}
	anchor := func(node *yaml.Node) {
		if node.Kind == yaml.ScalarNode && !path.IsAbs(node.Value) && !strings.HasPrefix(node.Value, ciphertextPrefix) {
			node.Value = "/" + path.Join(dir, node.Value)
		}
	}
	spec := document.Field(top, "spec")
	if chart := document.Field(spec, "chart"); chart != nil && strings.HasPrefix(chart.Value, ".") {
		anchor(chart)
	}
	if files := document.Field(spec, "valuesFiles"); files != nil {
		for _, file := range files.Content {
			anchor(file)
		}
	}
	if version := document.Field(spec, "version"); version != nil && version.Value != "" && version.Value != "null" {
		version.Tag, version.Style = "!!str", yaml.DoubleQuotedStyle // 1.10 is no number
	}
	return true
}

// anchored is a path of a HelmRelease as one of the renderer.
func (u *unit) anchored(name string) string {
	if path.IsAbs(name) {
		return path.Clean(strings.TrimLeft(name, "/"))
	}
	return path.Join(path.Dir(u.file), name)
}

func (u *unit) resolveReleases(ctx context.Context) error {
	for _, o := range u.declared {
		if err := u.resolveRelease(ctx, o); err != nil {
			return fmt.Errorf("%s: HelmRelease %s: %w", o.place, o.GetName(), err)
		}
	}
	return nil
}

func (u *unit) resolveRelease(ctx context.Context, o object) error {
	spec, err := parseRelease(o)
	if err != nil {
		return err
	}
	if named := spec.Chart + spec.Repository + spec.Version; u.unknown(named) || strings.Contains(named, ciphertextPrefix) {
		return errors.New("its chart depends on a variable or an encrypted value, so it cannot be chosen for every site")
	}
	// Values come first, so that their files are claimed also when the chart cannot be had.
	values, err := u.values(spec.ValuesFiles, spec.Values)
	if err != nil {
		return err
	}
	files, err := u.chartOf(ctx, spec)
	if err != nil {
		return err
	}
	return u.addRelease(ctx, cmp.Or(o.GetNamespace(), u.Namespace), o.GetName(), files, values)
}

func parseRelease(o object) (spec releaseSpec, _ error) {
	for key := range o.Object {
		if !strings.Contains(" apiVersion kind metadata spec sops ", " "+key+" ") {
			return spec, fmt.Errorf("%s is not a field of it: it has metadata and spec", key)
		}
	}
	text, err := json.Marshal(o.Object["spec"])
	if err != nil {
		return spec, err
	}
	unknown, err := strictjson.UnmarshalStrict(text, &spec)
	if err = cmp.Or(err, errors.Join(unknown...)); err != nil {
		return spec, fmt.Errorf("spec: %w. It has the strings chart, repository and version, the mapping values, "+
			"and the list valuesFiles", err)
	} else if spec.Chart == "" {
		return spec, errors.New("spec.chart is missing")
	}
	return spec, nil
}

func (u *unit) chartOf(ctx context.Context, spec releaseSpec) (chartTree, error) {
	if strings.HasPrefix(spec.Chart, "oci://") && spec.Repository == "" {
		spec.Repository, spec.Chart = path.Split(spec.Chart)
	}
	switch isPath := spec.Chart == "" || spec.Chart[0] == '.' || spec.Chart[0] == '/'; {
	case isPath && spec.Repository+spec.Version != "":
		return nil, errors.New("its chart is a path, so it takes neither repository nor version")
	case isPath:
		return u.chartFiles(ctx, u.anchored(spec.Chart), nil)
	case spec.Repository == "":
		return nil, fmt.Errorf("spec.repository is missing. If the chart is among the files, write ./%s", spec.Chart)
	}
	content, err := u.remoteChart(ctx, spec.Repository, spec.Chart, spec.Version)
	if err != nil {
		return nil, err
	}
	return unpack(content)
}

// values merges as `helm -f` does: later ones win, and the inline ones last.
func (u *unit) values(files []string, inline map[string]any) (map[string]any, error) {
	merged := map[string]any{}
	for _, name := range files {
		if name = u.anchored(name); u.unknown(name) {
			u.useAlternatives(name)
			u.warn("%s differs between sites: images that only it names are not found", name)
			continue
		}
		in, err := u.load(name)
		if err != nil {
			return nil, err
		}
		if merged, err = u.mergeValues(merged, in); err != nil {
			return nil, err
		}
	}
	return loader.MergeMaps(merged, inline), nil
}

func (u *unit) mergeValues(merged map[string]any, in input) (map[string]any, error) {
	documents, err := u.documents(in)
	for _, top := range documents {
		values, err := document.Map(top)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", in.name, err)
		}
		if in.locked {
			delete(values, "sops")
		}
		merged = loader.MergeMaps(merged, values)
	}
	return merged, err
}

// addRelease takes the name of the chart if the name is empty.
func (u *unit) addRelease(ctx context.Context, namespace, name string, files chartTree, values map[string]any) error {
	chart, err := loadChart(files)
	if err != nil {
		return err
	}
	if chart.Metadata.Type == "library" {
		if u.kind == chartUnit {
			return nil
		}
		return errors.New("its chart is a library, which cannot be installed")
	}
	if name = cmp.Or(name, chart.Name()); !u.unknown(name) {
		if err := chartutil.ValidateReleaseName(name); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
	}
	if values, err = asHelmReads(values); err != nil {
		return err
	}
	u.releases = append(u.releases, Release{Namespace: namespace, Name: name, Chart: chart, Values: values})
	return u.checkValues(ctx, files, values)
}
