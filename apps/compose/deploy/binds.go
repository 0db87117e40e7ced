package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
)

const byPipe = "pipe the files, as in `rookery compose exec -T %s tar c /data >data.tar`"

// bindHere makes the bind mounts of `run --volume` those of this machine, and has the container run here: who writes a
// backup to ./backup looks for it there. A source that the files mount too stays their volume. It tells whether it pins.
func (p *Project) bindHere(model *types.Project, o *RunOptions) (pins bool, _ error) {
	service := &o.Service
	service.Volumes = slices.Clone(service.Volumes)
	for i, mount := range service.Volumes {
		_, relative := mount.Extensions[compose.RelativeSource]
		switch {
		case mount.Type != types.VolumeTypeBind || !slices.Contains(o.Mounts, mount.Target) || isMounted(model, mount.Source):
		case p.client.LocalPeer != "":
			service.Volumes[i].Extensions, pins = types.Extensions{compose.ThisMachine: true}, true
		case relative && !mount.ReadOnly:
			return false, fmt.Errorf("what the container writes would not reach %s, because this machine is not a peer: "+
				"run this on a peer, add :ro, or "+byPipe, mount.Source, service.Name)
		}
	}
	if pins {
		var deploy types.DeployConfig
		if service.Deploy != nil {
			deploy = *service.Deploy
		}
		deploy.Placement.Constraints = append(slices.Clip(deploy.Placement.Constraints), "node.hostname == "+p.client.LocalPeer)
		service.Deploy = &deploy
	}
	return pins, nil
}

func isMounted(model *types.Project, source string) bool {
	for _, service := range model.AllServices() {
		if slices.ContainsFunc(service.Volumes, func(m types.ServiceVolumeConfig) bool { return m.Source == source }) {
			return true
		}
	}
	return false
}

// checkVolumesHere is an error if a one-off that has to run on this machine shares a claim with a pod of another.
func (u *upgrade) checkVolumesHere(oneOff *workload) error {
	for _, w := range filter(u.before.workloads, (*workload).isActive) {
		peer := cmp.Or(w.Pods[0].Spec.NodeName, u.client.LocalPeer) // one that waits can follow
		for _, volume := range oneOff.Template.Spec.Volumes {
			if claim := volume.PersistentVolumeClaim; claim != nil && w.mounts(claim.ClaimName) && peer != u.client.LocalPeer {
				return fmt.Errorf("--volume mounts a path of this machine, and the volume %s is in use on %s: run this "+
					"there, or "+byPipe, claim.ClaimName, peer, w.Services[0].Service)
			}
		}
	}
	return nil
}

// lacking refuses to replace files that an earlier `up` has sent by an empty directory, because their sources are
// missing here. The cluster may have the last copy, as when the machine with the project's directory has died.
func (u *upgrade) lacking(c *change) (found []compose.Finding) {
	if c.running == nil || c.planned == nil {
		return nil
	}
	for _, m := range c.planned.Services {
		for _, mount := range u.model.Services[m.Service].Volumes {
			if _, relative := mount.Extensions[compose.RelativeSource]; !relative {
				continue
			}
			had := c.running.contentAt(m.Container, mount.Target)
			if claim := u.before.objects[key{kindClaim, had}]; claim != nil && !isCopy(claim) {
				continue
			}
			if had == "" || had == c.planned.contentAt(m.Container, mount.Target) {
				continue
			}
			if _, err := os.Stat(mount.Source); errors.Is(err, fs.ErrNotExist) && u.edited != nil {
				found = append(found, refusal(servicePath(m.Service)+".volumes", "%s is not among the files, and the service "+
					"would lose what it has at %s. `rookery compose up` stores no directory, and no private, binary or large "+
					"file: add it here, or make the edit in the project's directory", mount.Source, mount.Target))
			} else if errors.Is(err, fs.ErrNotExist) && u.client.Unattended != nil {
				found = append(found, refusal(servicePath(m.Service)+".volumes", "%s is not among the files, and the service "+
					"has files at %s now: correct the path, or add it (Git keeps no empty directory)", mount.Source, mount.Target))
			} else if errors.Is(err, fs.ErrNotExist) {
				found = append(found, refusal(servicePath(m.Service)+".volumes", "%s does not exist here, and the service has "+
					"its files from an earlier `up`. Get them with `rookery compose cp %s:%s %[1]s`, or create it empty",
					mount.Source, m.Service, mount.Target))
			}
		}
	}
	return found
}

// contentAt names the ConfigMap, Secret or claim that a container has at a path; "": it has none there.
func (w *workload) contentAt(container, target string) string {
	spec := w.Template.Spec
	i := slices.IndexFunc(spec.Containers, func(c v1.Container) bool { return c.Name == container })
	if i < 0 {
		return ""
	}
	for _, mount := range spec.Containers[i].VolumeMounts {
		for _, volume := range spec.Volumes {
			switch {
			case mount.MountPath != path.Clean(target) || volume.Name != mount.Name:
			case volume.PersistentVolumeClaim != nil:
				return volume.PersistentVolumeClaim.ClaimName
			case volume.Secret != nil:
				return volume.Secret.SecretName
			case volume.ConfigMap != nil:
				return volume.ConfigMap.Name
			}
		}
	}
	return ""
}
