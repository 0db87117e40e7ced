package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// loadRaw reads the files with their variables as they are written. flag is the one that asks for that.
func (s *session) loadRaw(ctx context.Context, flag string, services []string) (map[string]any, error) {
	if len(services) > 0 {
		s.report().line(fmt.Sprintf("Warning: service filtering is not applied when --%s is set: all services count", flag))
	}
	o := s.files
	o.Environment, o.Stdin = os.Environ(), s.In
	model, warnings, err := load.Uninterpolated(ctx, o)
	for _, warning := range warnings {
		s.report().line("Warning: " + warning)
	}
	return model, err
}

// uninterpolated is the text of `config --no-interpolate`, or with onlyNames the names of the services.
func (s *session) uninterpolated(ctx context.Context, services []string, format string, onlyNames bool) ([]byte, error) {
	model, err := s.loadRaw(ctx, "no-interpolate", services)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	switch {
	case onlyNames:
		all, _ := model["services"].(map[string]any)
		err = printLines(&text, slices.Sorted(maps.Keys(all)), func(name string) string { return name })
	case format == "json":
		err = encodeJSON(&text, model, "  ")
	default:
		encoder := yaml.NewEncoder(&text)
		encoder.SetIndent(2)
		err = encoder.Encode(model)
	}
	return text.Bytes(), err
}

// variables is the text of `config --variables`: a table, unless format is yaml or json.
func (s *session) variables(ctx context.Context, services []string, format string) ([]byte, error) {
	s.files.NoValidation = true
	model, err := s.loadRaw(ctx, "variables", services)
	if err != nil {
		return nil, err
	}
	all := template.ExtractVariables(model, template.DefaultPattern)
	var text bytes.Buffer
	switch format {
	case "yaml":
		return yaml.Marshal(all)
	case "json":
		err = encodeJSON(&text, all, "    ")
	default:
		table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
		fmt.Fprintln(table, "NAME\tREQUIRED\tDEFAULT VALUE\tALTERNATE VALUE")
		for _, name := range slices.Sorted(maps.Keys(all)) {
			fmt.Fprintf(table, "%s\t%t\t%s\t%s\n", name, all[name].Required, all[name].DefaultValue, all[name].PresenceValue)
		}
		err = table.Flush()
	}
	return text.Bytes(), err
}

func encodeJSON(to *bytes.Buffer, value any, indent string) error {
	encoder := json.NewEncoder(to)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	return encoder.Encode(value)
}

// hashes is the text of `config --hash`, whose value is * or services with commas between them.
func (s *session) hashes(ctx context.Context, value string) ([]byte, error) {
	var services []string
	if value != "*" {
		services = strings.Split(value, ",")
	}
	model, err := s.load(ctx, services)
	if err == nil {
		model, err = model.WithSelectedServices(services, types.IgnoreDependencies)
	}
	if err != nil {
		return nil, err
	}
	var text []byte
	for _, name := range model.ServiceNames() {
		text = fmt.Appendln(text, name, deploy.ConfigHash(model.Services[name]))
	}
	return text, nil
}
