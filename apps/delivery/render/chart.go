package render

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/ignore"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// chartTree has all files of a chart, by their paths in it.
type chartTree = []*archive.BufferedFile

// buildChart makes a release of a chart that no HelmRelease names.
func (u *unit) buildChart(ctx context.Context) error {
	if u.kind != chartUnit {
		return nil
	}
	place, name := u.file, ""
	if path.Base(place) == chartFile {
		place = path.Dir(place)
	}
	if place == "." {
		name = u.Name
	}
	files, err := u.chartFiles(ctx, place, nil)
	if err == nil {
		err = u.addRelease(ctx, u.Namespace, name, files, map[string]any{})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", u.file, err)
	}
	return nil
}

// chartFiles reads a chart's directory or archive, with its dependencies. The parents are those that depend on it.
func (u *unit) chartFiles(ctx context.Context, place string, parents []string) (chartTree, error) {
	dir, info, err := u.resolve(place)
	if err != nil {
		return nil, err
	} else if !info.IsDir() {
		content, err := u.read(place)
		if err != nil {
			return nil, err
		}
		return unpack(content)
	} else if slices.Contains(parents, dir) {
		return nil, fmt.Errorf("the chart in %s depends on itself", shownPath(dir))
	} else if !u.has(path.Join(dir, chartFile)) {
		return nil, missingError(path.Join(dir, chartFile))
	}
	reader := &chartReader{unit: u, top: dir, rules: ignore.Empty(), budget: archive.MaxDecompressedChartSize}
	if err := reader.readAll(); err != nil {
		return nil, err
	}
	return u.withDependencies(ctx, reader.files, append(slices.Clip(parents), dir))
}

// chartReader is Helm's loader of a directory, which would follow links anywhere.
type chartReader struct {
	*unit
	top    string
	rules  *ignore.Rules
	budget int64
	files  chartTree
}

func (c *chartReader) readAll() error {
	content, err := c.read(path.Join(c.top, ignore.HelmIgnore))
	if err == nil {
		c.rules, err = ignore.Parse(bytes.NewReader(document.Text(content)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", ignore.HelmIgnore, err)
	}
	c.rules.AddDefaults()
	return c.directory(".", []string{c.top})
}

// directory reads the chart's directory of that name. The last of the real paths is its own.
func (c *chartReader) directory(dir string, real []string) error {
	entries, err := fs.ReadDir(c.root.FS(), real[len(real)-1])
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		own, err := entry.Info()
		if err != nil {
			return err
		} else if c.rules.Ignore(name, own) || entry.Name() == ".git" || entry.Name() == ownDirectory {
			continue
		}
		target, info, err := c.resolve(path.Join(c.top, name))
		switch {
		case err != nil:
		case slices.Contains(real, target):
			err = fmt.Errorf("%s is a loop of links", path.Join(c.top, name))
		case info.IsDir():
			err = c.directory(name, append(real, target))
		default:
			err = c.file(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *chartReader) file(name string) error {
	in := input{name: path.Join(c.top, name)}
	content, err := c.read(in.name)
	if err != nil {
		return err
	} else if c.budget -= int64(len(content)) + 512; c.budget < 0 {
		return fmt.Errorf("the chart is too large: list what is not part of it in %s", ignore.HelmIgnore)
	}
	// Other files stay encrypted: a chart often has the values of several sites, each for its own key.
	if in.content = content; name == "values.yaml" || strings.HasPrefix(name, "templates/") {
		if in, err = c.decrypt(in.name, content); err != nil {
			return err
		}
	}
	if in.content = bytes.TrimPrefix(in.content, []byte("\ufeff")); name == "values.yaml" {
		if in.content, err = c.expandFile(in); err != nil {
			return err
		}
	}
	if strings.HasPrefix(name, "templates/") && bytes.Contains(in.content, []byte(variablePrefix)) {
		c.warn("%s: variables are not filled into templates: pass them through values.yaml", in.name)
	}
	c.files = append(c.files, &archive.BufferedFile{Name: name, Data: in.content})
	return nil
}

// expandFile returns a YAML file with its variables filled in.
func (u *unit) expandFile(in input) ([]byte, error) {
	if text := document.Text(in.content); !bytes.Contains(text, []byte(variablePrefix)) {
		u.warnOfNearMisses(in)
		return text, nil
	}
	documents, err := u.documents(in)
	if err != nil {
		return nil, err
	}
	return document.Encode(documents)
}

func unpack(content []byte) (chartTree, error) {
	files, err := archive.LoadArchiveFiles(bytes.NewReader(content))
	if err != nil {
		return nil, fmt.Errorf("the chart is not an archive that `helm package` has made: %w", err)
	}
	return files, nil
}

// loadChart leaves the files as they are. The chart's Raw has all of them.
func loadChart(files chartTree) (*chart.Chart, error) {
	copies := make([]*archive.BufferedFile, len(files))
	for i, file := range files {
		copies[i] = &archive.BufferedFile{Name: file.Name, Data: file.Data}
	}
	c, err := loader.LoadFiles(copies)
	if err != nil {
		return nil, err
	} else if v := c.Metadata.APIVersion; v != chart.APIVersionV1 && v != chart.APIVersionV2 {
		return nil, fmt.Errorf("the chart's apiVersion is %s: only v1 and v2 are supported", v)
	}
	return c, nil
}

// asHelmReads gives all numbers the type float64, which templates expect of a values file.
func asHelmReads(values map[string]any) (read map[string]any, _ error) {
	text, err := json.Marshal(values)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &read)
	return read, err
}
