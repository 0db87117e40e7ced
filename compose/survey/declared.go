package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/compose/images"
	"github.com/rundigitalplatform/rookery/internal/folder"
)

// Declared is an image's VOLUME and EXPOSE.
type Declared struct {
	Volumes []string `json:"volumes,omitempty"`
	Ports   []int32  `json:"ports,omitempty"`
}

// Inspect looks an image up by its possible full names. It returns nil if no peer has one that the project may run.
type Inspect func(ctx context.Context, names []string) (*Declared, error)

// Declare adds what the images declare to a site whose peers were not asked. The answers are recorded, so that neither
// an absent peer nor a moved tag changes a pod. running has the image of each service that has a workload. One that was
// started without the answer stays as it is until it names another image: a new volume would restart it empty.
func (s *Survey) Declare(ctx context.Context, inspect Inspect, running map[string]string) (err error) {
	project, all := s.catalog.Project, map[string]*Declared{}
	for _, name := range project.ServiceNames() {
		service, image := project.Services[name], s.Site.Images[name]
		if image.ID != "" { // an administrator's `up` has chosen it
			continue
		}
		old := name + " " + running[name]
		key := name + " " + cmp.Or(image.Reference, compose.ImageName(project.Name, name, service.Image))
		all[old] = s.record.Declared[old] // for an update that fails before it replaces the workload
		declared := s.record.Declared[key]
		if declared == nil {
			names := images.Names(&types.Project{Name: project.Name, Services: types.Services{name: service}})
			if declared, err = inspect(ctx, names); err != nil {
				return fmt.Errorf("service %s: %w", name, err)
			} else if declared == nil {
				continue
			}
		}
		image.Volumes, image.Ports = unmounted(project.Services, name, declared.Volumes), declared.Ports
		if key != old || all[old] != nil {
			all[key], s.Site.Images[name] = declared, image
		} else if len(image.Volumes) > 0 {
			s.find(compose.Warning, "services."+name+".volumes", "it was started without a volume for %s, and loses those files "+
				"with its container: save them with `rookery compose -p %s cp`, and add a volume",
				strings.Join(image.Volumes, ", "), project.Name)
		}
	}
	maps.DeleteFunc(all, func(_ string, d *Declared) bool { return d == nil })
	s.record.Declared = all
	return nil
}

// unmounted returns the paths that are in no writable volume of a service. A new volume at another would hide its data.
func unmounted(services types.Services, name string, paths []string) []string {
	others := maps.Clone(services)
	delete(others, name) // ends a cycle
	for _, from := range services[name].VolumesFrom {
		paths = unmounted(others, strings.TrimSuffix(from, ":rw"), paths)
	}
	return slices.DeleteFunc(slices.Clone(paths), func(dir string) bool {
		return slices.ContainsFunc(services[name].Volumes, func(v types.ServiceVolumeConfig) bool {
			return !v.ReadOnly && v.Type != types.VolumeTypeTmpfs && folder.Contains(path.Clean(v.Target), path.Join("/", dir))
		})
	})
}
