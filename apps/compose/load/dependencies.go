package load

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// toProject is loader.ModelToProject in linear time. The library looks for a cycle along every path between the enabled
// services, so it is not shown their dependencies on each other.
func toProject(model map[string]any, options *loader.Options, details types.ConfigDetails) (*types.Project, error) {
	services, _ := model["services"].(map[string]any)
	if len(services) > maxServices {
		return nil, fmt.Errorf("the project has %d services, and may have %d: split it", len(services), maxServices)
	}
	bare, unchecked := map[string]any{}, *options
	for name, service := range services {
		keys, _ := service.(map[string]any)
		bare[name] = map[string]any{"profiles": keys["profiles"], "depends_on": keys["depends_on"]}
	}
	unchecked.SkipConsistencyCheck = true
	graph, err := loader.ModelToProject(map[string]any{"services": bare}, &unchecked, details)
	if err != nil {
		return nil, err
	}
	for name := range graph.Services {
		keys, _ := services[name].(map[string]any)
		needs, _ := keys["depends_on"].(map[string]any)
		maps.DeleteFunc(needs, func(other string, _ any) bool { _, enabled := graph.Services[other]; return enabled })
	}
	project, err := loader.ModelToProject(model, options, details)
	if err != nil {
		return nil, err
	}
	for name, service := range project.Services {
		service.DependsOn = graph.Services[name].DependsOn
		project.Services[name] = service
	}
	return project, checkCycles(project.Services, project.ServiceNames(), nil, map[string]bool{})
}

// checkCycles searches depth first from the named services, which were reached by path.
func checkCycles(all types.Services, names, path []string, cleared map[string]bool) error {
	for _, name := range names {
		if cleared[name] {
			continue
		}
		if i := slices.Index(path, name); i >= 0 {
			return fmt.Errorf("dependency cycle detected: %s -> %s", strings.Join(path[i:], " -> "), name)
		}
		if err := checkCycles(all, slices.Sorted(maps.Keys(all[name].DependsOn)), append(path, name), cleared); err != nil {
			return err
		}
		cleared[name] = true
	}
	return nil
}
