package load

import (
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// markRelative puts [compose.RelativeSource] on the bind mounts of a model whose paths are not resolved yet. Those of
// included and extended files are relative to the project's directory by then.
func markRelative(model map[string]any) {
	services, _ := model["services"].(map[string]any)
	for _, service := range services {
		service, _ := service.(map[string]any)
		mounts, _ := service["volumes"].([]any)
		for _, mount := range mounts {
			mount, _ := mount.(map[string]any)
			source, _ := mount["source"].(string)
			if mount["type"] == types.VolumeTypeBind && isRelative(source) {
				mount[compose.RelativeSource] = path.Clean(source)
			}
		}
	}
}

// resolvePaths makes the paths of a model absolute. Those of develop.watch keep their symbolic links, which the library
// would follow whoever has made them.
func resolvePaths(model map[string]any, dir string) error {
	var restore []func()
	services, _ := model["services"].(map[string]any)
	for _, service := range services {
		service, _ := service.(map[string]any)
		develop, _ := service["develop"].(map[string]any)
		triggers, _ := develop["watch"].([]any)
		for _, trigger := range triggers {
			trigger, _ := trigger.(map[string]any)
			if watched, is := trigger["path"].(string); is {
				if watched = paths.ExpandUser(watched); !path.IsAbs(watched) {
					watched = path.Join(dir, watched)
				}
				delete(trigger, "path")
				restore = append(restore, func() { trigger["path"] = watched })
			}
		}
	}
	err := paths.ResolveRelativePaths(model, dir, nil)
	for _, put := range restore {
		put()
	}
	return err
}

func isRelative(source string) bool {
	return source != "" && !path.IsAbs(source) && !strings.HasPrefix(source, "~") && !paths.IsWindowsAbs(source)
}
