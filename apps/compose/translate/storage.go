package translate

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// mounting is the step that gives the containers their volumes, bind mounts, configs and secrets.
type mounting struct {
	*translation
	mounts map[*service][]mount
	// trees are the directories that relative bind mounts are in, parents first.
	trees []*tree
	// made are the names of the claims, ConfigMaps and Secrets that the plan has.
	made        map[string]bool
	synchronies []synchronyWish
}

// mount is an entry of a service's volumes, or a VOLUME of its image.
type mount struct {
	types.ServiceVolumeConfig
	owner    *service // that declares it; others have it by volumes_from
	key      string   // for findings
	implicit bool     // the image declares it
	wishes   claimExtension
	shared   bool // the user says that all peers have the same files under its absolute path
	// synchronous is the value of that key in its x-rookery.
	synchronous string
}

// user is a mount in the container of a service.
type user struct {
	*service
	mount mount
}

func (t *translation) storage() {
	m := &mounting{translation: t, mounts: map[*service][]mount{}, made: map[string]bool{}}
	var users []user
	for _, s := range t.services() {
		for _, mount := range m.mountsOf(s) {
			users = append(users, user{s, mount})
		}
	}
	m.findTrees(users)
	for _, u := range users {
		m.mount(u, users)
		m.synchronies = append(m.synchronies, synchronyWish{u, u.mount.key, u.mount.synchronous})
	}
	m.mountNested(users)
	for _, s := range t.services() {
		m.mountConfigs(s)
		m.mountSecrets(s)
	}
	m.synchronize(m.synchronies)
	m.joinGroups()
	m.warnOfStranded()
}

// mountsOf returns all mounts of a service by target. Its own override those of volumes_from, and these the image's.
func (m *mounting) mountsOf(s *service) []mount {
	if all, known := m.mounts[s]; known {
		return all
	}
	m.mounts[s] = nil // ends a cycle
	byTarget := map[string]mount{}
	for _, target := range m.imageVolumes(s) {
		config := types.ServiceVolumeConfig{Type: types.VolumeTypeVolume, Target: target}
		byTarget[target] = mount{ServiceVolumeConfig: config, owner: s, key: s.key("image"), implicit: true}
	}
	for _, from := range s.VolumesFrom {
		for _, inherited := range m.mountsFrom(s, from) {
			byTarget[inherited.Target] = inherited
		}
	}
	maps.DeleteFunc(byTarget, func(target string, _ mount) bool {
		_, inMemory := s.options.Tmpfs[target]
		return inMemory
	})
	for _, config := range s.Volumes {
		own := mount{ServiceVolumeConfig: config, owner: s, key: s.key("volumes")}
		if own.Target = path.Clean(own.Target); strings.Index(own.Target, ":") == 1 {
			m.refuse(own.key, "%q is read as a drive of Windows: give the volume a name of two letters or more", config.Target)
			continue
		} else if !path.IsAbs(own.Target) || own.Target == "/" {
			m.refuse(own.key, "the target %q must be an absolute path other than /", config.Target)
			continue
		}
		var given struct {
			claimExtension
			Shared      bool   `json:"shared"`
			Synchronous string `json:"synchronous"`
		}
		m.extension(own.key, config.Extensions, &given)
		own.wishes, own.shared, own.synchronous = given.claimExtension, given.Shared, given.Synchronous
		delete(s.options.Tmpfs, own.Target)
		byTarget[own.Target] = own
	}
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		m.mounts[s] = append(m.mounts[s], byTarget[target])
	}
	return m.mounts[s]
}

// mountsFrom returns what an entry of volumes_from gives a service: [service:|container:]NAME[:ro|:rw].
func (m *mounting) mountsFrom(s *service, entry string) (all []mount) {
	name, readOnly := strings.CutSuffix(strings.TrimSuffix(entry, ":rw"), ":ro")
	if !strings.HasPrefix(name, types.ContainerPrefix) && !strings.HasPrefix(name, types.ServicePrefix) {
		name = types.ServicePrefix + name
	}
	name, _ = m.sharedWith(name)
	from := m.serviceNamed(name)
	if from == nil {
		m.refuse(s.key("volumes_from"), "%q is not a service of this project: name the volumes themselves", entry)
		return nil
	}
	for _, inherited := range m.mountsOf(from) {
		if inherited.Type != types.VolumeTypeTmpfs {
			inherited.ReadOnly = inherited.ReadOnly || readOnly
			all = append(all, inherited)
		}
	}
	return all
}

// mount translates one mount; all are those of the project.
func (m *mounting) mount(u user, all []user) {
	_, relative := relativeSource(u.mount.ServiceVolumeConfig)
	live := m.folderOf(u)
	claimed := relative || live.Path != "" || u.mount.Type == types.VolumeTypeVolume && u.mount.Source == ""
	if !claimed && u.mount.wishes != (claimExtension{}) {
		m.refuse(u.mount.key, "x-rookery of a mount is for a relative path or an anonymous volume, and %s is neither. "+
			"A named volume has it in the top-level key volumes", u.mount.Target)
	}
	if u.mount.shared && absoluteSource(m.project, u.mount.ServiceVolumeConfig) == "" {
		m.refuse(u.mount.key, "x-rookery.shared is for an absolute path, and the mount at %s has none: remove it", u.mount.Target)
	}
	switch kind := u.mount.Type; {
	case kind == types.VolumeTypeVolume && u.mount.Source == "":
		m.mountAnonymous(u, all)
	case kind == types.VolumeTypeVolume:
		m.mountNamed(u, all)
	case kind == types.VolumeTypeBind && engineSocket(u.mount.Source):
		m.mountSocket(u)
	case live.Stays != "":
		m.mountStaying(u, live)
	case live.Borrowed != "":
		m.mountBorrowed(u, live)
	case live.Path != "":
		m.mountFolder(u, live, all)
	case kind == types.VolumeTypeBind && relative:
		m.mountRelative(u)
	case kind == types.VolumeTypeBind:
		m.mountHostPath(u, u.mount.Source)
	case kind == types.VolumeTypeTmpfs:
		m.mountTmpfs(u)
	case kind == types.VolumeTypeImage:
		m.mountImage(u)
	default:
		m.refuse(u.mount.key, "the type %s of %s is for Windows or Swarm's CSI plugins: use volume, bind, tmpfs or image",
			kind, u.mount.Target)
	}
}

// attach mounts a volume of the pod at the user's target, and gives the pod that volume unless it has it.
func (u user) attach(name string, source v1.VolumeSource, subPath string) *v1.VolumeMount {
	u.pod.addVolume(name, source)
	if subPath = path.Clean(subPath); subPath == "." {
		subPath = ""
	}
	mounts := &u.container.VolumeMounts
	*mounts = append(*mounts, v1.VolumeMount{
		Name: name, MountPath: u.mount.Target, SubPath: subPath, ReadOnly: u.mount.ReadOnly,
	})
	return &(*mounts)[len(*mounts)-1]
}

func (p *pod) addVolume(name string, source v1.VolumeSource) {
	volumes := &p.template.Spec.Volumes
	if !slices.ContainsFunc(*volumes, func(v v1.Volume) bool { return v.Name == name }) {
		*volumes = append(*volumes, v1.Volume{Name: name, VolumeSource: source})
	}
}

// volumeOptions returns the options of one of the pod's volumes, to be changed.
func (p *pod) volumeOptions(name string) *podoptions.Volume {
	if p.options.Volumes[name] == nil {
		p.options.Volumes[name] = &podoptions.Volume{}
	}
	return p.options.Volumes[name]
}

// mounted tells whether the service's container has a mount at the path.
func (s *service) mounted(target string) bool {
	return slices.ContainsFunc(s.container.VolumeMounts, func(vm v1.VolumeMount) bool { return vm.MountPath == target })
}
