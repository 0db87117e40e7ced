package render

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"

	"github.com/rundigitalplatform/rookery/apps/delivery/download"
)

const schemaFile = "values.schema.json"

// checkValues stands in for Helm's check against the schemas of a chart, which would fetch each $ref at each install.
// Here these are downloads, and so part of the revision. Without a site, they are only downloaded, for all subcharts.
func (u *unit) checkValues(ctx context.Context, files chartTree, values map[string]any) error {
	c, err := loadChart(files) // a copy, from which disabled subcharts are removed
	if err != nil {
		return err
	} else if u.AnySite {
		return schemas{u, ctx}.check(c, nil)
	}
	if err := chartutil.ProcessDependencies(c, values); err != nil {
		return err
	}
	if values, err = util.CoalesceValues(c, values); err != nil {
		return err
	}
	return schemas{u, ctx}.check(c, values)
}

type schemas struct {
	*unit
	ctx context.Context // jsonschema.URLLoader passes none
}

// check validates the values of a chart and its subcharts. For nil, it only compiles the schemas.
func (s schemas) check(c *chart.Chart, values map[string]any) error {
	var errs []error
	err := s.validate(c.Schema, values)
	if missing, is := errors.AsType[*jsonschema.LoadURLError](err); is && s.ctx.Err() == nil {
		s.warn("the values of the chart %s are not checked, because a $ref of its %s cannot be read: %v",
			c.Name(), schemaFile, missing.Err)
	} else if err != nil {
		errs = append(errs, fmt.Errorf("%s of the chart %s: %w", schemaFile, c.Name(), err))
	}
	for _, subchart := range c.Dependencies() {
		own, _ := values[subchart.Name()].(map[string]any)
		errs = append(errs, s.check(subchart, own))
	}
	return errors.Join(errs...)
}

func (s schemas) validate(text []byte, values map[string]any) error {
	if text == nil {
		return nil
	}
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	const address = "file:///" + schemaFile // as in Helm
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(s)
	if err := compiler.AddResource(address, parsed); err != nil {
		return err
	}
	schema, err := compiler.Compile(address)
	if err != nil || values == nil {
		return err
	}
	if err := schema.Validate(values); err != nil {
		_, mistakes, _ := strings.Cut(err.Error(), "\n") // the first line has only the address
		return errors.New("correct these values:\n" + mistakes)
	}
	return nil
}

// Load implements jsonschema.URLLoader.
func (s schemas) Load(address string) (any, error) {
	if strings.HasPrefix(address, "urn:") { // Helm lets any value pass
		return true, nil
	}
	file, err := s.remoteFile(s.ctx, address)
	if err != nil && !s.Download {
		return nil, fmt.Errorf("%s was not downloaded with this revision", download.Shown(address))
	} else if err != nil {
		return nil, err
	}
	content, err := s.read(file)
	if err != nil {
		return nil, err
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(content))
}
