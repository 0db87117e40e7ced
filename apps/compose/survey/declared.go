package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

// Declared is an image's VOLUME and EXPOSE, and its digest.
type Declared struct {
	Volumes []string `json:"volumes,omitempty"`
	Ports   []int32  `json:"ports,omitempty"`
	// Reference pins the image, for these Architectures. It is empty for a loaded image, which goes by its name.
	Reference     string    `json:"reference,omitempty"`
	Architectures []string  `json:"architectures,omitempty"`
	Created       time.Time `json:"created,omitzero"`
}

// Inspect looks an image up by its possible full names. It returns nil if no peer has one that the project may run.
type Inspect func(ctx context.Context, names []string) (*Declared, error)

// Declare adds what the images declare to a site whose peers were not asked. The answers are recorded, so that neither
// an absent peer nor a moved tag changes a pod. running has the image of each service that has a workload. One that was
// started without the answer stays as it is until it names another image: a new volume would restart it empty.
func (s *Survey) Declare(ctx context.Context, inspect Inspect, running map[string]string) error {
	project, all := s.catalog.Project, map[string]*Declared{}
	for _, name := range project.ServiceNames() {
		service, image := project.Services[name], s.Site.Images[name]
		if image.ID != "" { // an administrator's `up` has chosen it
			continue
		}
		old := s.declaredKey(name, running[name])
		key := name + " " + cmp.Or(image.Reference, compose.ImageName(project.Name, name, service.Image))
		all[old] = s.record.Declared[old] // for an update that fails before it replaces the workload
		names := images.Names(&types.Project{Name: project.Name, Services: types.Services{name: service}})
		declared, err := inspect.refresh(ctx, names, s.record.Declared[key])
		if err != nil {
			return fmt.Errorf("service %s: %w", name, err)
		} else if declared == nil {
			continue
		}
		image.Reference, image.Architectures = cmp.Or(declared.Reference, image.Reference), declared.Architectures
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

// declaredKey is the record's key for the image that a service's container names.
func (s *Survey) declaredKey(service, image string) string {
	for key, d := range s.record.Declared {
		if d != nil && image != "" && d.Reference == image && strings.HasPrefix(key, service+" ") {
			return key
		}
	}
	return service + " " + image
}

// refresh returns the recorded answer, or without one the peers'. A pin yields only to a newer image that was loaded
// under its name: that is how a site without a registry is updated.
func (inspect Inspect) refresh(ctx context.Context, names []string, recorded *Declared) (*Declared, error) {
	if recorded != nil && recorded.Reference == "" {
		return recorded, nil
	}
	found, err := inspect(ctx, names)
	switch {
	case recorded == nil, found != nil && found.Reference == "" && found.Created.After(recorded.Created):
		return found, err
	case apierrors.IsServiceUnavailable(err): // the peers that have the tag are away
		return recorded, nil
	}
	return recorded, err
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
