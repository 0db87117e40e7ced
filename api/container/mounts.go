package container

import (
	"path"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// MountType is Docker's type of a mount.
type MountType string

// The types of mounts.
const (
	Bind   MountType = "bind"
	Volume MountType = "volume"
	Tmpfs  MountType = "tmpfs"
)

// Mount is a volume or a file of the machine in a container.
type Mount struct {
	Type MountType
	// Name is that of a [Volume].
	Name string
	// Source is the path of a [Bind]. It is "" for files that the cluster stores, such as configs and secrets.
	Source      string
	Destination string
	ReadOnly    bool
}

// Mounts returns those of the container. claims are the claims of its namespace by name, and directory is its project's.
func (c Container) Mounts(claims map[string]*v1.PersistentVolumeClaim, directory string) (all []Mount) {
	volumes := c.Template.Spec.Volumes
	for _, at := range c.Spec.VolumeMounts {
		i := slices.IndexFunc(volumes, func(v v1.Volume) bool { return v.Name == at.Name })
		if i < 0 {
			continue
		}
		m := Mount{Type: Bind, Destination: at.MountPath, ReadOnly: at.ReadOnly}
		switch v := volumes[i]; {
		case v.Name == compose.SocketVolume:
		case v.HostPath != nil:
			m.Source = path.Join(v.HostPath.Path, at.SubPath)
		case v.EmptyDir != nil && v.EmptyDir.Medium != "":
			m.Type = Tmpfs
		case v.EmptyDir != nil:
			m.Type, m.Name = Volume, c.Name+"_"+v.Name
		case v.PersistentVolumeClaim != nil:
			name := v.PersistentVolumeClaim.ClaimName
			claim := claims[name]
			if claim == nil { // it was deleted
				claim = &v1.PersistentVolumeClaim{Namespace: c.Namespace, Name: name}
			}
			if m.Name = VolumeName(claim); m.Name != "" {
				m.Type = Volume
			} else {
				m.Source = sourceOf(claim, at.SubPath, directory)
			}
		}
		all = append(all, m)
	}
	return all
}

// VolumeName returns the name that a claim has as one of Docker's volumes; "": it stands for a bind mount.
func VolumeName(claim *v1.PersistentVolumeClaim) string {
	switch claim.Labels[alias.KindLabel] {
	case alias.Named:
		return claim.Annotations[alias.SourceAnnotation]
	case alias.Directory, alias.File, alias.Copy:
		return ""
	}
	return claim.Namespace + "_" + claim.Name
}

// sourceOf returns the path for which a part of a claim stands.
func sourceOf(claim *v1.PersistentVolumeClaim, subPath, directory string) string {
	source := claim.Annotations[alias.SourceAnnotation]
	if !path.IsAbs(source) {
		source = path.Join(directory, source)
	}
	if claim.Labels[alias.KindLabel] == alias.File {
		return source
	}
	return path.Join(source, subPath)
}
