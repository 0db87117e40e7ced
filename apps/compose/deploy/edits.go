package deploy

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// WarnOfEdits warns of the mounted files of these services, or of all, that were edited since the last `up`. In Docker
// a restart or a SIGHUP is enough to have them read. Live files follow their links. An edit beside a live folder that is
// somewhere else is an error. Without a model it does nothing.
func (p *Project) WarnOfEdits(ctx context.Context, model *types.Project, services []string) error {
	if model == nil {
		return nil
	}
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	claims, err := fill.Claims(ctx, p.api, p.Namespace)
	if err != nil {
		return err
	}
	folders, err := survey.Folders(ctx, p.api.CoreV1(), p.Namespace)
	if err != nil {
		return err
	}
	if err := p.refuseLostEdits(ctx, p.copiesBeside(model, folders, claims)); err != nil {
		return err
	}
	if err := p.followLinks(ctx, model, folders, claims); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.selected(services), mountsContent) { // which spares the translation
		return nil
	}
	objects, err := Objects(model, translate.Translate(model, compose.Site{Files: os.DirFS("/"), Claims: claims}))
	if err != nil {
		return err
	}
	for _, o := range filter(objects, isWorkload) {
		running := s.workload(keyOf(o))
		if !slices.Contains(s.selected(services), running) {
			continue
		}
		planned, err := readWorkload(p.Name, o)
		if err != nil {
			return err
		}
		for _, m := range running.Services {
			if paths := editedMounts(running.Template.Spec, planned.Template.Spec, m.Container); len(paths) > 0 {
				p.warn(servicePath(m.Service), "still has %s as it was at the last `up`: run `rookery compose up -d %s` to "+
					"send what was edited", strings.Join(paths, ", "), m.Service)
			}
		}
	}
	return nil
}

func mountsContent(w *workload) bool {
	return slices.ContainsFunc(w.Services, func(m container.Member) bool { return len(contentMounts(w.Template.Spec, m.Container)) > 0 })
}

// editedMounts are the paths at which a container is to get another ConfigMap or Secret than it has.
func editedMounts(running, planned v1.PodSpec, container string) (paths []string) {
	had := contentMounts(running, container)
	for path, name := range contentMounts(planned, container) {
		if had[path] != "" && had[path] != name {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// contentMounts has the names of the ConfigMaps and Secrets that a container mounts, by path.
func contentMounts(spec v1.PodSpec, container string) map[string]string {
	objects, mounts := map[string]string{}, map[string]string{}
	for _, volume := range spec.Volumes {
		if volume.ConfigMap != nil {
			objects[volume.Name] = volume.ConfigMap.Name
		} else if volume.Secret != nil {
			objects[volume.Name] = volume.Secret.SecretName
		}
	}
	for _, c := range filter(spec.Containers, func(c v1.Container) bool { return c.Name == container }) {
		for _, mount := range c.VolumeMounts {
			if name := objects[mount.Name]; name != "" {
				mounts[mount.MountPath] = name
			}
		}
	}
	return mounts
}
