package load

import (
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/compose"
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

func isRelative(source string) bool {
	return source != "" && !path.IsAbs(source) && !strings.HasPrefix(source, "~") && !paths.IsWindowsAbs(source)
}
