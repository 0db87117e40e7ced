package hostpath

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// IsTimeZone tells the files that say in which time zone a machine is.
func IsTimeZone(name string) bool {
	return name == "/etc/localtime" || name == "/etc/timezone" || name == "/etc/TZ"
}

// TimeZoneVolumes names the hostPath volumes by which a pod only reads its machine's time zone, as Compose makes them
// of /etc/localtime:ro. Pod Security lets them pass. They have to be optional, or root would create a missing path.
func TimeZoneVolumes(annotations map[string]string, spec *v1.PodSpec) (names []string) {
	for _, v := range spec.Volumes {
		if p := v.HostPath; p == nil || !IsTimeZone(p.Path) || p.Type != nil && *p.Type != v1.HostPathUnset {
			continue
		}
		if options, err := podoptions.Of(annotations); err == nil && options.Volume(v.Name).Optional && onlyRead(spec, v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

func onlyRead(spec *v1.PodSpec, volume string) bool {
	var mounts []v1.VolumeMount
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		mounts = append(mounts, c.VolumeMounts...)
	}
	for _, c := range spec.EphemeralContainers {
		mounts = append(mounts, c.VolumeMounts...)
	}
	return !slices.ContainsFunc(mounts, func(m v1.VolumeMount) bool {
		return m.Name == volume && (!m.ReadOnly || m.SubPath != "" || m.SubPathExpr != "")
	})
}
