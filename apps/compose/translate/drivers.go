package translate

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
)

// mountByOptions mounts a volume whose driver_opts are the arguments of mount(8). users are those of all that have it.
func (m *mounting) mountByOptions(u user, key string, opts types.Options, users, all []user) {
	for _, name := range slices.Sorted(maps.Keys(opts)) {
		if name != "type" && name != "o" && name != "device" {
			m.refuse(key, "the option %s is not known: there are type, o and device. A size is x-rookery: {size: 10Gi}", name)
			return
		}
	}
	options := mountOptions(opts)
	u.mount.ReadOnly = u.mount.ReadOnly || slices.Contains(options, "ro")
	switch kind, dir := opts["type"], binds.Bound(opts); {
	case dir != "":
		u.mount.key = key
		m.mountBound(u, dir, all)
	case kind == "nfs" || kind == "nfs4":
		m.mountNFS(u, key, opts)
	case kind == "cifs" || kind == "smb3":
		m.mountSMB(u, key, opts)
	case kind == "tmpfs" || kind == "ramfs":
		m.mountSharedMemory(u, key, options, users)
	default:
		m.refuse(key, "only NFS, SMB (cifs), tmpfs and a bind of an absolute path can be mounted, and this has the type %q. "+
			"Mount it on the machines, in /etc/fstab, and give the service that absolute path", kind)
	}
}

// mountBound mounts a volume that binds a path. It differs from a bind mount in that it is filled from the image.
func (m *mounting) mountBound(u user, dir string, all []user) {
	f := m.folderOf(u)
	if f.Path == "" || f.Stays != "" {
		if f.Stays != "" {
			u.pod.staying = append(u.pod.staying, dir)
		}
		if vm := m.mountHostPath(u, dir); vm != nil && !hostpath.OfEveryMachine(dir) && m.directoryOnPeers(dir) {
			u.fillFromImage(vm)
		}
		return
	}
	if f.Sub+f.Borrowed != "" && m.site.Paths[dir][m.site.Folders.Peer].Empty {
		m.warn(u.mount.key, "%s is not filled from the image, because it is in the volume of %s: copy there what the "+
			"service needs", dir, f.Path)
	}
	if f.Sub = path.Join(f.Sub, m.subPath(u)); f.Borrowed != "" {
		m.mountBorrowed(u, f)
		return
	}
	m.mountFolder(u, f, all)
	u.fillFromImage(&u.container.VolumeMounts[len(u.container.VolumeMounts)-1])
}

func mountOptions(opts types.Options) []string {
	return strings.FieldsFunc(opts["o"], func(c rune) bool { return c == ',' || c == ' ' })
}

func (m *mounting) mountNFS(u user, key string, opts types.Options) {
	server, export, _ := strings.Cut(opts["device"], ":/")
	if strings.HasPrefix(server, "/") {
		server, export = "", server
	}
	var options []string
	for _, option := range mountOptions(opts) {
		if address, is := strings.CutPrefix(option, "addr="); is {
			server = address
		} else if podoptions.IsMountOption(option) {
			options = append(options, option)
		} else {
			m.refuse(key, "a pod cannot mount NFS with the option %s: remove it, or mount the share on the machines", option)
		}
	}
	if server == "" {
		m.refuse(key, "it names no NFS server: write o: addr=SERVER, and device: :/PATH")
	}
	if opts["type"] == "nfs4" && !strings.Contains(opts["o"], "vers=") {
		options = append(options, "vers=4")
	}
	source := &v1.NFSVolumeSource{Server: server, Path: path.Join("/", export)}
	vm := u.attach(stableLabel("nfs-"+u.mount.Source), v1.VolumeSource{NFS: source}, m.subPath(u))
	if len(options) > 0 {
		u.pod.volumeOptions(vm.Name).MountOptions = options
	}
}

// mountSharedMemory mounts a named volume that is a tmpfs. Only the containers of one pod can share one.
func (m *mounting) mountSharedMemory(u user, key string, options []string, users []user) {
	if slices.ContainsFunc(users, func(other user) bool { return other.pod != u.pod }) {
		m.refuse(key, "services cannot share a tmpfs: remove driver_opts to get a volume on disk, "+
			"with x-rookery: {local: true} if it need not be replicated")
		return
	}
	if len(users) == 1 && m.subPath(u) == "" {
		options = append([]string{"exec"}, options...) // unlike the key tmpfs, it has the defaults of mount(8)
		if _, err := podoptions.ParseTmpfs(strings.Join(options, ",")); err != nil {
			m.refuse(key, "%v", err)
		}
		u.addTmpfs(options)
		return
	}
	source := &v1.EmptyDirVolumeSource{Medium: v1.StorageMediumMemory}
	for _, option := range options {
		if size, is := strings.CutPrefix(option, "size="); is {
			source.SizeLimit = new(m.size(key, strings.ToLower(size)))
		} else {
			m.warn(key, "the option %s has no effect on a tmpfs that is mounted several times: anybody may write to it", option)
		}
	}
	u.attach(stableLabel("memory-"+u.mount.Source), v1.VolumeSource{EmptyDir: source}, m.subPath(u))
}
