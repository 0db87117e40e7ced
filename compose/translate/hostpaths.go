package translate

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/compose"
)

// hostPaths returns the paths of the machines that a service mounts, and that may pin it.
func hostPaths(project *types.Project, s types.ServiceConfig) (paths []string) {
	for _, mount := range s.Volumes {
		source := ""
		if _, relative := relativeSource(mount); mount.Type == types.VolumeTypeBind && !relative {
			source = path.Clean(mount.Source)
		} else if mount.Type == types.VolumeTypeVolume {
			source = boundDirectory(project.Volumes[mount.Source].DriverOpts)
		}
		if path.IsAbs(source) && !ofEveryMachine(source) {
			paths = append(paths, source)
		}
	}
	return paths
}

// ofEveryMachine tells the paths that describe the machine itself. Whichever a pod runs on, it is to see that one's.
func ofEveryMachine(name string) bool {
	switch name {
	case "/", "/dev", "/dev/log", "/dev/null", "/dev/random", "/dev/urandom", "/dev/kmsg", "/dev/shm", "/dev/disk",
		"/etc", "/etc/localtime", "/etc/timezone", "/etc/TZ", "/etc/machine-id", "/etc/os-release", "/etc/hostname",
		"/etc/hosts", "/etc/resolv.conf", "/etc/passwd", "/etc/group", "/etc/ssl/certs", "/etc/ssl/certs/ca-certificates.crt",
		"/run", "/var/run", "/tmp", "/usr/src", "/var/log", "/var/log/journal", "/var/lib/dbus/machine-id":
		return true
	}
	return below(name, "/proc", "/sys", "/lib/modules", "/usr/lib/modules", "/usr/share/zoneinfo",
		"/run/dbus", "/var/run/dbus", "/run/udev", "/run/log", "/run/systemd")
}

func engineSocket(source string) bool {
	return slices.Contains([]string{"docker.sock", "docker.sock.raw", "podman.sock"}, path.Base(source))
}

// mountHostPath mounts a path of the machine, and pins the pod to the peers that have it. nil: it is refused.
func (m *mounting) mountHostPath(u user, source string) *v1.VolumeMount {
	if source = path.Clean(source); !path.IsAbs(source) {
		m.refuse(u.mount.key, "%q is not a path of a Linux machine: write one that begins with / or ./", u.mount.Source)
		return nil
	}
	if source == "/run" || source == "/var/run" {
		m.warn(u.mount.key, "a socket of Docker or Podman in %s shows only the machine that runs the service, and what is "+
			"changed through it is undone", source)
	}
	hostPath := &v1.HostPathVolumeSource{Path: source}
	if !ofEveryMachine(source) {
		hostPath.Type = m.pin(u, source)
		m.warnOfClaim(u, source)
	}
	vm := u.attach(suffixed(plainLabel("host-"+source), hashOf(source)), v1.VolumeSource{HostPath: hostPath}, m.subPath(u))
	if ofEveryMachine(source) {
		u.pod.volumeOptions(vm.Name).Optional = true
	}
	if bind := u.mount.Bind; bind != nil {
		m.bindOptions(u, vm, bind)
	}
	return vm
}

// warnOfClaim warns of an absolute path that was relative before: the directory lacks what was written since.
func (m *mounting) warnOfClaim(u user, source string) {
	for _, tr := range m.trees {
		if tr.exists && len(tr.users) == 0 && below(source, m.place(tr.relative)) {
			m.warn(u.mount.key, "what was written to %s is in the claim %s, and not in %s. To move it there, use "+
				"`rookery volumes export %[4]s/%[2]s -`; then delete the claim", shown(tr.relative), tr.claim, source, m.plan.Namespace)
		}
	}
}

// creates tells whether Docker makes a directory where the source of a bind mount is missing.
func (mount mount) creates() bool {
	return mount.Type == types.VolumeTypeBind && (mount.Bind == nil || bool(mount.Bind.CreateHostPath))
}

// pin restricts a pod to the peers that have a path, and returns what a peer has to find there; nil: anything.
func (m *mounting) pin(u user, source string) *v1.HostPathType {
	files, key := m.site.Paths[source], u.mount.key
	directory := new(v1.HostPathDirectory)
	// A directory that was there is waited for: its disk may be mounted late.
	if u.mount.creates() && (len(files) == 0 || slices.Contains(m.site.Created, source)) {
		directory = new(v1.HostPathDirectoryOrCreate)
	}
	switch {
	case len(m.site.Peers) == 0:
		m.note(key, "it is not known which peers have %s: the service may run on any, and sees that one's", source)
		return nil
	case len(files) == 0 && (!u.mount.creates() || below(source, "/dev") || strings.HasSuffix(source, ".sock")):
		m.refuse(key, "no peer has %s: create it on a machine that is to run the service, or remove the mount", source)
		return nil
	case len(files) == 0:
		m.missing[source] = append(m.missing[source], u)
		return directory
	}
	peers := holders(files, u.pod.kind == kindDaemonSet)
	u.pod.restrict(peers, key)
	kind := files[peers[0]].Type
	apart := slices.ContainsFunc(peers, func(peer string) bool { return !files[peer].Network })
	switch holdsData := kind.IsDir() && !below(source, "/dev") || kind.IsRegular(); {
	case len(peers) > 1 && apart && holdsData && !u.mount.ReadOnly && u.pod.kind != kindDaemonSet && !u.namesItsPeer():
		m.warn(key, "%s each have their own %s, and the service runs on any of them: what it writes stays behind when it "+
			"moves. Use a named volume, or choose one by deploy.placement.constraints", strings.Join(peers, ", "), source)
	case len(peers) < len(m.site.Peers):
		m.note(key, "%s pins the service to %s", source, strings.Join(peers, ", "))
	}
	switch {
	case slices.ContainsFunc(peers, func(peer string) bool { return files[peer].Type != kind }):
		return nil
	case kind.IsDir():
		return directory
	}
	return hostPathTypes()[kind]
}

// namesItsPeer tells whether a constraint of the service chooses one peer.
func (s *service) namesItsPeer() bool {
	return slices.ContainsFunc(s.deployment().Placement.Constraints, func(text string) bool {
		parts := constraintSyntax.FindStringSubmatch(text)
		return parts != nil && strings.EqualFold(parts[1], "node.hostname") && parts[2] == "=="
	})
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
	return !slices.ContainsFunc(files, func(file compose.HostFile) bool { return !file.Type.IsDir() })
}

// placeMissing chooses one peer for each directory that none has yet: this machine, if its users can run here. The
// next `up` finds it there. A global service gets one on each peer.
func (m *mounting) placeMissing() {
	groups := m.volumeGroups()
	for _, source := range slices.Sorted(maps.Keys(m.missing)) {
		users := slices.DeleteFunc(m.missing[source], func(u user) bool { return u.pod.kind == kindDaemonSet })
		peers := m.site.Peers
		for _, group := range groups {
			if slices.ContainsFunc(users, func(u user) bool { return slices.Contains(group, u.pod) }) {
				for _, p := range group {
					peers = intersection(p.peers, peers)
				}
			}
		}
		if len(peers) == 0 { // placement says which pins are in conflict
			peers = m.site.Peers
		}
		peer := peers[max(slices.Index(peers, m.site.Local), 0)]
		_, absent := m.stat(source)
		for _, u := range users {
			m.plan.Creates[source] = peer
			if u.pod.restrict([]string{peer}, u.mount.key); absent != nil {
				m.note(u.mount.key, "%s does not exist: it is created on %s, and pins the service there", source, peer)
			} else {
				m.warn(u.mount.key, "%s is on this machine and on no peer: the service gets an empty directory on %s. "+
					"To send it the files, write a relative path", source, peer)
			}
		}
	}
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
	if bind.SELinux != "" && !ofEveryMachine(path.Clean(u.mount.Source)) {
		m.warn(u.mount.key, "%s is not relabelled. On a machine with SELinux, run `chcon -R -t container_file_t` on it", u.mount.Source)
	}
}
