package deviceplugin

import (
	"os"
	"path"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/node/spec"
)

// Where plugins look for a kubelet.
const (
	kubeletDir  = "/var/lib/kubelet"
	socketsDir  = "device-plugins"
	registryDir = "plugins_registry"
	driversDir  = "plugins"
	// DriversPath has the sockets and the files of DRA drivers, as these see it.
	DriversPath = kubeletDir + "/" + driversDir
)

// Dir has the directories that pods get in place of the kubelet's, which may belong to a real one on this machine.
// Empty: there are no plugins.
type Dir string

func (d Dir) join(name string) string { return path.Join(string(d), name) }

// Drivers is where [DriversPath] really is.
func (d Dir) Drivers() string { return d.join(driversDir) }

// Used tells whether a daemon has served plugins here before.
func (d Dir) Used() bool {
	_, err := os.Stat(d.join(socketsDir))
	return d != "" && err == nil
}

// resolve is where a path of the machine, as a plugin knows it, really is.
func (d Dir) resolve(hostPath string) string {
	rest, below := strings.CutPrefix(path.Clean(hostPath), kubeletDir+"/")
	if top, _, _ := strings.Cut(rest, "/"); d != "" && below && (top == socketsDir || top == registryDir || top == driversDir) {
		return d.join(rest)
	}
	return hostPath
}

// Redirect returns a copy of the pod that mounts d's directories, or the pod itself if it mounts none of the kubelet's.
func (d Dir) Redirect(pod *v1.Pod) *v1.Pod {
	if d == "" || !slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool {
		return v.HostPath != nil && strings.HasPrefix(path.Clean(v.HostPath.Path), kubeletDir)
	}) {
		return pod
	}
	out, changed := pod.DeepCopy(), false
	for i, v := range pod.Spec.Volumes {
		switch {
		case v.HostPath == nil:
		case d.resolve(v.HostPath.Path) != v.HostPath.Path:
			out.Spec.Volumes[i].HostPath.Path, changed = d.resolve(v.HostPath.Path), true
		case path.Clean(v.HostPath.Path) == kubeletDir:
			for _, c := range spec.Containers(out) {
				changed = d.cover(c, v.Name) || changed
			}
		}
	}
	if !changed {
		return pod
	}
	whole := v1.VolumeSource{HostPath: &v1.HostPathVolumeSource{Path: string(d)}}
	out.Spec.Volumes = append(out.Spec.Volumes, v1.Volume{Name: ownVolume, VolumeSource: whole})
	return out
}

// ownVolume is all of a [Dir], under a name that the API gives to no volume.
const ownVolume = "_plugins"

// cover redirects a container's mounts of a volume that is the kubelet's whole directory, and tells whether there were
// any. A read-only one cannot be a plugin's, and below a bidirectional one the machine would get the mounts too.
func (d Dir) cover(c *v1.Container, volume string) (changed bool) {
	for i, m := range c.VolumeMounts {
		source := path.Join(kubeletDir, m.SubPath)
		switch {
		case m.Name != volume || m.ReadOnly || ptr.Deref(m.MountPropagation, "") == v1.MountPropagationBidirectional:
		case d.resolve(source) != source:
			c.VolumeMounts[i].Name, changed = ownVolume, true
		case m.SubPath+m.SubPathExpr == "":
			c.VolumeMounts, changed = union(c.VolumeMounts, []v1.VolumeMount{
				{Name: ownVolume, SubPath: socketsDir, MountPath: path.Join(m.MountPath, socketsDir)},
				{Name: ownVolume, SubPath: registryDir, MountPath: path.Join(m.MountPath, registryDir)},
				{Name: ownVolume, SubPath: driversDir, MountPath: path.Join(m.MountPath, driversDir)},
			}, func(m v1.VolumeMount) string { return path.Clean(m.MountPath) }), true
		}
	}
	return changed
}
