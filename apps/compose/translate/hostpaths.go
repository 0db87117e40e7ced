package translate

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
)

const unknownPeers = "it is not known which peers have %s: the service may run on any, and sees that peer's files"

// hostPaths returns the paths of the machines that a service mounts, and that may pin it.
func hostPaths(project *types.Project, s types.ServiceConfig) (paths []string) {
	for _, mount := range s.Volumes {
		if source := absoluteSource(project, mount); path.IsAbs(source) && !hostpath.OfEveryMachine(source) {
			paths = append(paths, source)
		}
	}
	return paths
}

// absoluteSource returns the path of the machine that a mount binds; "": none.
func absoluteSource(project *types.Project, mount types.ServiceVolumeConfig) string {
	if _, relative := relativeSource(mount); mount.Type == types.VolumeTypeBind && !relative {
		return path.Clean(mount.Source)
	} else if mount.Type == types.VolumeTypeVolume {
		return binds.Bound(project.Volumes[mount.Source].DriverOpts)
	}
	return ""
}

func ofThisMachine(mount types.ServiceVolumeConfig) bool {
	return mount.Extensions[compose.ThisMachine] == true
}

func engineSocket(source string) bool {
	return slices.Contains([]string{"docker.sock", "docker.sock.raw", "podman.sock"}, path.Base(source))
}

// mountHostPath mounts a path of the machine, and pins the pod to the peers that have it. nil: it is not mounted.
func (m *mounting) mountHostPath(u user, source string) *v1.VolumeMount {
	if source = path.Clean(source); !path.IsAbs(source) {
		m.refuse(u.mount.key, "%q is not a path of a Linux machine: write one that begins with / or ./", u.mount.Source)
		return nil
	}
	if m.confined() && hostpath.IsTimeZone(source) && (!u.mount.ReadOnly || m.site.WithoutTimeZone) {
		m.warn(u.mount.key, "%s is not mounted, because the namespace enforces Pod Security. For local time, set the "+
			"variable TZ; or mount it with :ro, and run `down` before the next `up`", source)
		return nil
	}
	if source == "/run" || source == "/var/run" {
		m.warn(u.mount.key, "a socket of Docker or Podman in %s shows only the machine that runs the service, and what is "+
			"changed through it is undone", source)
	}
	hostPath := &v1.HostPathVolumeSource{Path: source}
	if !hostpath.OfEveryMachine(source) {
		hostPath.Type = m.pin(u, source)
		m.warnOfClaim(u, source)
	}
	vm := u.attach(suffixed(plainLabel("host-"+source), hashOf(source)), v1.VolumeSource{HostPath: hostPath}, m.subPath(u))
	if hostpath.OfEveryMachine(source) {
		u.pod.volumeOptions(vm.Name).Optional = true
	}
	if u.mount.shared {
		if names := u.pod.annotations[compose.SharedAnnotation]; !slices.Contains(strings.Split(names, ","), vm.Name) {
			u.pod.annotations[compose.SharedAnnotation] = strings.TrimPrefix(names+","+vm.Name, ",")
		}
	}
	if bind := u.mount.Bind; bind != nil {
		m.bindOptions(u, vm, bind)
	}
	return vm
}

// warnOfClaim warns of an absolute path that was relative before: the directory lacks what was written since.
func (m *mounting) warnOfClaim(u user, source string) {
	for _, tr := range m.trees {
		if tr.exists && len(tr.users) == 0 && !m.made["claim/"+tr.claim] && below(source, m.place(tr.relative)) {
			m.warn(u.mount.key, "what was written to %s is in the claim %s, and not in %s. To move it there, use "+
				"`rookery volumes export %s -`; then delete the claim", shown(tr.relative), tr.claim, source, alias.Name(m.site.Claims[tr.claim]))
		}
	}
}

// creates tells whether Docker makes a directory where the source of a bind mount is missing.
func (mount mount) creates() bool {
	return mount.Type == types.VolumeTypeBind && (mount.Bind == nil || bool(mount.Bind.CreateHostPath))
}

// pin restricts a pod to the peers that have a path, or leaves that to findHomes. It returns what a peer has to find
// there; nil: anything.
func (m *mounting) pin(u user, source string) *v1.HostPathType {
	files, key := m.site.Paths[source], u.mount.key
	directory := new(v1.HostPathDirectory)
	// A directory that was there is waited for: its disk may be mounted late.
	if u.mount.creates() && (len(files) == 0 || slices.Contains(m.site.Created, source)) {
		directory = new(v1.HostPathDirectoryOrCreate)
	}
	peers, known := holders(files, u.pod.kind == kindDaemonSet), len(m.site.Peers) > 0
	use := pathUse{user: u, path: source}
	use.free = m.isFree(use, peers)
	if use.free && !u.mount.ReadOnly && !ofThisMachine(u.mount.ServiceVolumeConfig) {
		m.plan.Homes = m.plan.Homes.With(compose.Home{Path: source, Workload: u.pod.name, Free: true})
	}
	switch missing := known && len(files) == 0; {
	case missing && (!u.mount.creates() || below(source, "/dev") || strings.HasSuffix(source, ".sock")):
		m.refuse(key, "no peer has %s: create it on a machine that is to run the service, or remove the mount", source)
		return nil
	case missing && u.pod.kind == kindDaemonSet: // each peer creates its own
	case missing || !use.free:
		m.pathUses = append(m.pathUses, use)
	case !known:
		m.note(key, unknownPeers, source)
	default:
		if u.pod.restrict(peers, key); len(peers) < len(m.site.Peers) {
			m.note(key, "%s pins the service to %s", source, listed(peers))
		}
	}
	if !known {
		return nil
	} else if len(files) == 0 {
		return directory
	}
	kind := files[peers[0]].Type
	switch {
	case slices.ContainsFunc(peers, func(peer string) bool { return files[peer].Type != kind }):
		return nil
	case kind.IsDir():
		return directory
	}
	return hostPathTypes()[kind]
}

// isFree tells a use that has no home, and may run on any of the peers that have its path.
func (m *mounting) isFree(u pathUse, peers []string) bool {
	local := func(peer string) bool { return compose.LocalData(u.path, m.site.Paths[u.path][peer]) }
	if u.mount.shared || u.pod.kind == kindDaemonSet || ofThisMachine(u.mount.ServiceVolumeConfig) ||
		!compose.LocalData(u.path, facts.File{}) || len(peers) > 0 && !slices.ContainsFunc(peers, local) {
		return true
	}
	perPeer := u.deployment().Placement.MaxReplicas
	spreads := perPeer > 0 && perPeer < uint64(u.pod.replicas)
	if spreads && len(peers) > 1 && !u.mount.ReadOnly {
		m.warn(u.mount.key, "%s each have their own %s, and max_replicas_per_node spreads the service over them: what a "+
			"replica writes stays behind when it moves", listed(peers), u.path)
	}
	return spreads
}

func hostPathTypes() map[fs.FileMode]*v1.HostPathType {
	return map[fs.FileMode]*v1.HostPathType{
		0: new(v1.HostPathFile), fs.ModeSocket: new(v1.HostPathSocket), fs.ModeDevice: new(v1.HostPathBlockDev),
		fs.ModeDevice | fs.ModeCharDevice: new(v1.HostPathCharDev),
	}
}

// holders returns the peers that have a path. Unless all count, an empty directory does not where another peer has
// more: it is a mount point, or was left by a container engine.
func holders(files compose.HostPath, all bool) []string {
	peers := slices.Sorted(maps.Keys(files))
	filled := slices.DeleteFunc(slices.Clone(peers), func(peer string) bool { return files[peer].Empty })
	if all || len(filled) == 0 {
		return peers
	}
	return filled
}

// directoryOnPeers tells whether no peer is known to have anything but a directory at the path.
func (m *mounting) directoryOnPeers(source string) bool {
	files := slices.Collect(maps.Values(m.site.Paths[source]))
	return !slices.ContainsFunc(files, func(file facts.File) bool { return !file.Type.IsDir() })
}

func (m *mounting) bindOptions(u user, vm *v1.VolumeMount, bind *types.ServiceVolumeBind) {
	mounts := slices.ContainsFunc(u.CapAdd, func(name string) bool {
		return slices.Contains([]string{"ALL", "SYS_ADMIN"}, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	})
	switch shared := strings.HasSuffix(bind.Propagation, "shared"); {
	case shared && u.Privileged:
		vm.MountPropagation = new(v1.MountPropagationBidirectional)
	case shared && mounts:
		m.refuse(u.mount.key, "what a container mounts below %s reaches the machine only with privileged: true. "+
			"Add that, or use the propagation rslave", u.mount.Target)
	case shared, strings.HasSuffix(bind.Propagation, "slave"): // it cannot mount anything
		vm.MountPropagation = new(v1.MountPropagationHostToContainer)
	}
	switch {
	case bind.Recursive == "readonly" && vm.ReadOnly && vm.MountPropagation == nil:
		vm.RecursiveReadOnly = new(v1.RecursiveReadOnlyEnabled)
	case bind.Recursive == "readonly", bind.Recursive == "disabled":
		m.warn(u.mount.key, "recursive: %s has no effect: what is mounted below %s is visible as it is", bind.Recursive, u.mount.Source)
	}
	if bind.SELinux != "" && !hostpath.OfEveryMachine(path.Clean(u.mount.Source)) {
		m.warn(u.mount.key, "%s is not relabelled. On a machine with SELinux, run `chcon -R -t container_file_t` on it", u.mount.Source)
	}
}
