package translate

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	shmPath = "/dev/shm"
	// shmVolume is the pod's volume for the /dev/shm that several services share.
	shmVolume = "shared-dev-shm"
)

// setTmpfs keeps the keys tmpfs, whose entries are PATH or PATH:OPTIONS, and shm_size.
func (t *translation) setTmpfs(s *service) {
	s.options.ShmSize = int64(s.ShmSize)
	for _, entry := range s.Tmpfs {
		target, text, _ := strings.Cut(entry, ":")
		options := slices.DeleteFunc(strings.Split(text, ","), func(option string) bool {
			harmless := strings.HasSuffix(option, "atime") || slices.Contains([]string{"async", "sync", "dirsync"}, option)
			if harmless {
				t.warn(s.key("tmpfs"), "the option %q is left out: it does not affect what a tmpfs holds", option)
			}
			return harmless
		})
		if s.options.Tmpfs == nil {
			s.options.Tmpfs = map[string]string{}
		}
		s.options.Tmpfs[path.Clean(target)] = strings.Join(options, ",")
	}
}

// shareMemory gives services that share their IPC namespace one /dev/shm, of the largest size that they ask for.
func (t *translation) shareMemory(p *pod) {
	sharing := slices.DeleteFunc(slices.Clone(p.services), func(s *service) bool { return !t.sharesIPC(s) })
	var size int64
	for _, s := range sharing {
		size, s.options.ShmSize = max(size, s.options.ShmSize), 0
	}
	if len(sharing) == 0 || p.template.Spec.HostIPC {
		return
	}
	volume := v1.Volume{Name: shmVolume}
	volume.EmptyDir = &v1.EmptyDirVolumeSource{
		Medium: v1.StorageMediumMemory, SizeLimit: resource.NewQuantity(cmp.Or(size, podoptions.DockerShmSize), resource.BinarySI),
	}
	p.template.Spec.Volumes = append(p.template.Spec.Volumes, volume)
	onShm := func(v types.ServiceVolumeConfig) bool { return path.Clean(v.Target) == shmPath }
	for _, s := range sharing {
		if _, own := s.options.Tmpfs[shmPath]; !own && !slices.ContainsFunc(s.Volumes, onShm) {
			s.container.VolumeMounts = append(s.container.VolumeMounts, v1.VolumeMount{Name: shmVolume, MountPath: shmPath})
		}
	}
}

// sharesIPC tells whether the service joins the IPC namespace of another, or another joins its.
func (t *translation) sharesIPC(s *service) bool {
	return slices.ContainsFunc(s.pod.services, func(other *service) bool {
		joined, _ := t.sharedWith(other.Ipc)
		return joined == s.Name || other == s && joined != ""
	})
}
