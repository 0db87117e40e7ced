package translate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// perMachineVolumes is the directory in which each peer has the named volumes of global services.
const perMachineVolumes = "/var/lib/rookery-compose"

// mountNamed mounts a volume of the top-level key.
func (m *mounting) mountNamed(u user, all []user) {
	config, key := m.project.Volumes[u.mount.Source], "volumes."+u.mount.Source
	var given struct {
		claimExtension
		Synchronous string `json:"synchronous"`
	}
	m.extension(key, config.Extensions, &given)
	wishes := given.claimExtension
	m.synchronies = append(m.synchronies, synchronyWish{u, key, given.Synchronous})
	others := slices.DeleteFunc(slices.Clone(all), func(other user) bool {
		return other.mount.Type != types.VolumeTypeVolume || m.project.Volumes[other.mount.Source].Name != config.Name
	})
	name := m.namedClaim(config)
	perMachine := m.site.Claims[name] == nil &&
		!slices.ContainsFunc(others, func(other user) bool { return other.pod.kind != kindDaemonSet })
	claimed := !bool(config.External) && len(config.DriverOpts) == 0 && !perMachine
	if wished := wishes != (claimExtension{}); wished && m.folderOf(u).Path != "" {
		m.warn(key+"."+extensionKey, "it has no effect on a volume that binds a path: set it on the service's mount")
	} else if wished && !claimed {
		m.warn(key+"."+extensionKey, "it has no effect: no claim is made for this volume")
	}
	switch {
	case bool(config.External):
		m.checkExternal(key, name)
	case config.Driver != "" && config.Driver != "local":
		m.refuse(key+".driver", "there are no volume plugins: remove %q to get a replicated volume, "+
			"or name a StorageClass by x-rookery: {class: NAME}", config.Driver)
		return
	case len(config.DriverOpts) > 0:
		m.mountByOptions(u, key+".driver_opts", config.DriverOpts, others, all)
		return
	case perMachine:
		m.mountPerMachine(u, key, name)
		return
	default:
		m.addNamedClaim(key, name, config, wishes)
	}
	u.fillFromImage(m.attachClaim(u, "claim-"+name, name, m.subPath(u)))
}

// namedClaim returns the name of a named volume's claim: the one that it has, or else its name without the project's.
func (m *mounting) namedClaim(config types.VolumeConfig) string {
	short := func(c types.VolumeConfig) string { return dnsLabel(strings.TrimPrefix(c.Name, m.project.Name+"_")) }
	name := short(config)
	switch distinct := suffixed(name, hashOf(config.Name)); {
	case m.hasClaim(name, alias.Named, config.Name):
		return name
	case m.hasClaim(distinct, alias.Named, config.Name):
		return distinct
	case bool(config.External) && m.site.Claims[config.Name] != nil:
		return config.Name
	case bool(config.External):
		return name
	}
	taken := m.site.Claims[name] != nil && m.site.Claims[name].Annotations[alias.SourceAnnotation] != ""
	for _, other := range m.project.Volumes {
		taken = taken || other.Name != config.Name && short(other) == name
	}
	if taken {
		return suffixed(name, hashOf(config.Name))
	}
	return name
}

func (m *mounting) addNamedClaim(key, name string, config types.VolumeConfig, wishes claimExtension) {
	if claim := m.addClaim(key, name, alias.Named, config.Name, wishes); claim != nil {
		keepLabels(claim, config.Labels)
	}
}

func keepLabels(claim *v1.PersistentVolumeClaim, labels map[string]string) {
	if len(labels) > 0 {
		text, _ := json.Marshal(labels) // a map of strings
		claim.Annotations[compose.VolumeLabelsAnnotation] = string(text)
	}
}

func (m *mounting) checkExternal(key, name string) {
	switch {
	case m.site.Claims == nil:
		m.note(key+".external", "the namespace %s needs a claim %s", m.plan.Namespace, name)
	case m.site.Claims[name] == nil:
		m.refuse(key+".external", "the namespace %s has no claim %s, and projects cannot share one. Remove `external` to "+
			"get a new volume, take over Docker's by `rookery compose adopt`, or create the claim", m.plan.Namespace, name)
	}
}

// mountPerMachine gives a global service what Swarm gives it: a volume of its own on each machine.
func (m *mounting) mountPerMachine(u user, key, name string) {
	dir := path.Join(perMachineVolumes, m.plan.Namespace, name)
	m.note(key, "only global services use it, so each peer has its own in %s. It is not replicated, and `down -v` leaves it", dir)
	source := v1.HostPathVolumeSource{Path: dir, Type: new(v1.HostPathDirectoryOrCreate)}
	u.fillFromImage(u.attach(dnsLabel("machine-"+name), v1.VolumeSource{HostPath: &source}, m.subPath(u)))
}

// mountAnonymous mounts a volume without a name. It is a claim for each replica, which outlasts updates as in Docker,
// unless it is of a global service or an earlier version's Job, or for temporary files. A template for several replicas
// names no claim.
func (m *mounting) mountAnonymous(u user, all []user) {
	owner, source := u.mount.owner, u.mount.owner.Name+":"+u.mount.Target
	name := suffixed(plainLabel(source), hashOf(source))
	shared := slices.ContainsFunc(all, func(other user) bool {
		return other.mount.owner == owner && other.mount.Target == u.mount.Target && other.pod != owner.pod
	})
	inPod := dnsLabel(compose.AnonymousPrefix + name)
	if u.pod != owner.pod {
		inPod = "claim-" + name
	}
	temporary := slices.Contains(m.site.EmptyDirs[owner.pod.name], inPod) || u.mount.implicit && isTemporary(u.mount.Target)
	lasting := !temporary || m.site.Claims[name] != nil
	own := !shared && u.mount.wishes == (claimExtension{})
	if own && lasting && u.pod.kind == kindDeployment && (u.pod.several || u.pod.isScaled()) {
		m.claimForEach(u, inPod, name)
	}
	if own && (u.pod.several || !lasting) {
		if m.site.Claims[name] != nil && !m.made["claim/"+name] {
			m.warn(u.mount.key, "each replica has an empty %s of its own. The data of the single one stays in the claim %s",
				u.mount.Target, name)
		}
		u.fillFromImage(u.attach(inPod, v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}, m.subPath(u)))
		return
	}
	if m.addAnonymousClaim(u, name); own && u.pod.isScaled() {
		u.pod.list(replica.FirstAnnotation, inPod)
	} else if own {
		u.pod.unshared = append(u.pod.unshared, inPod)
	}
	u.fillFromImage(m.attachClaim(u, inPod, name, m.subPath(u)))
}

func isTemporary(dir string) bool { return below(dir, "/tmp", "/var/tmp", "/run", "/var/run") }

// below tells whether a clean path is one of the directories, or in one.
func below(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return folder.Contains(dir, name) })
}

// imageVolumes returns the paths that a service's image declares with VOLUME. If the image is not known, they are those
// for which the service has claims: it must not start without its data.
func (m *mounting) imageVolumes(s *service) (paths []string) {
	image, known := m.site.Images[s.Name]
	for _, declared := range image.Volumes {
		if declared = path.Join("/", declared); declared != "/" && !below(declared, "/sys", "/proc", "/dev") {
			paths = append(paths, declared)
		}
	}
	if known && image.ID != "" {
		return paths
	}
	for _, name := range slices.Sorted(maps.Keys(m.site.Claims)) {
		claim := m.site.Claims[name]
		target, own := strings.CutPrefix(claim.Annotations[alias.SourceAnnotation], s.Name+":")
		if own && claim.Labels[alias.KindLabel] == alias.Anonymous {
			paths = append(paths, target)
		}
	}
	return paths
}

// fillFromImage has the volume of a mount begin with what the image has there. A subPath is not filled.
func (u user) fillFromImage(vm *v1.VolumeMount) {
	if vm.SubPath != "" {
		return
	}
	options := u.pod.volumeOptions(vm.Name)
	if options.FromImage == nil {
		options.FromImage = map[string]string{}
	}
	from := vm.MountPath
	if u.mount.Volume != nil && u.mount.Volume.NoCopy {
		from = ""
	}
	options.FromImage[u.container.Name] = cmp.Or(options.FromImage[u.container.Name], from)
}

// subPath returns the part of a volume or an image that is mounted; "": all.
func (m *mounting) subPath(u user) (sub string) {
	if u.mount.Volume != nil {
		sub = u.mount.Volume.Subpath
	} else if u.mount.Image != nil {
		sub = strings.TrimLeft(u.mount.Image.SubPath, "/")
	}
	if sub != "" && !filepath.IsLocal(sub) {
		m.refuse(u.mount.key, "the subpath %q of %s must be a relative path within the volume", sub, u.mount.Target)
	}
	return sub
}

func (m *mounting) mountImage(u user) {
	u.mount.ReadOnly = true
	image := &v1.ImageVolumeSource{Reference: u.mount.Source, PullPolicy: v1.PullIfNotPresent}
	mount := u.attach("image-"+hashOf(image.Reference), v1.VolumeSource{Image: image}, m.subPath(u))
	for _, name := range m.project.ServiceNames() { // a new build of the image is an update
		if s, id := m.project.Services[name], m.site.Images[name].ID; s.Build != nil && s.Image == image.Reference && id != "" {
			u.pod.noteImage(mount.Name, id)
			return
		}
	}
}

func (m *mounting) mountTmpfs(u user) {
	var options []string
	if tmpfs := u.mount.Tmpfs; tmpfs != nil && tmpfs.Size > 0 {
		options = append(options, fmt.Sprintf("size=%d", tmpfs.Size))
	}
	if tmpfs := u.mount.Tmpfs; tmpfs != nil && tmpfs.Mode != 0 {
		options = append(options, fmt.Sprintf("mode=%o", tmpfs.Mode&0o7777))
	}
	u.addTmpfs(options)
}

func (u user) addTmpfs(options []string) {
	if u.mount.ReadOnly {
		options = append(options, "ro")
	}
	if u.options.Tmpfs == nil {
		u.options.Tmpfs = map[string]string{}
	}
	u.options.Tmpfs[u.mount.Target] = strings.Join(options, ",")
}
