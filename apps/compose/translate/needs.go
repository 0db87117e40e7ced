package translate

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// Needs returns what the peers have to be asked about before the project is translated, sorted.
func Needs(project *types.Project) compose.Needs {
	needs := compose.Needs{Ports: neededPorts(project), Addresses: neededAddresses(project)}
	for _, s := range project.Services {
		needs.Paths = append(needs.Paths, hostPaths(project, s)...)

		for _, device := range wantedDevices(s) {
			if device.file.Path != "" {
				needs.Paths = append(needs.Paths, device.file.Path)
			} else if device.cdi != "" {
				needs.Devices = append(needs.Devices, device.cdi)
			}
		}
	}
	slices.Sort(needs.Paths)
	slices.Sort(needs.Devices)
	needs.Paths, needs.Devices = slices.Compact(needs.Paths), slices.Compact(needs.Devices)
	return needs
}

// relativeSource returns the source of a bind mount relative to the project's directory, if it was written relative.
func relativeSource(mount types.ServiceVolumeConfig) (path string, relative bool) {
	path, relative = mount.Extensions[compose.RelativeSource].(string)
	return path, relative
}
