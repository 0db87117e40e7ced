package podoptions

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// DockerShmSize is the size of /dev/shm in Docker, in bytes. That of a pod in Podman is a little smaller.
const DockerShmSize = 64 << 20

// Process are options for how a container's process is started.
type Process struct {
	// Docker selects Docker's defaults where Kubernetes' or Podman's differ: the environment has only the variables of
	// the image and the container, root has AUDIT_WRITE and MKNOD, a user with an explicit group is not in the groups
	// that the image lists for it, /etc/passwd stays as it is, /.dockerenv exists, ShmSize is [DockerShmSize], and an
	// exec may carry [Exec].
	Docker bool `json:"docker,omitempty"`
	// RawSockets gives root NET_RAW, unless the container drops it. Unlike capabilities.add it gives other users nothing.
	RawSockets bool `json:"rawSockets,omitempty"`

	// User is USER or USER:GROUP, each a name of the image or a number. It excludes runAsUser and runAsGroup.
	User string `json:"user,omitempty"`
	// Groups are supplementary groups, each a name of the image or a number.
	Groups []string `json:"groups,omitempty"`
	// Umask is in octal.
	Umask string `json:"umask,omitempty"`

	// UnsetEnv are variables of the image that the container does not get. Its env may set them again.
	UnsetEnv []string `json:"unsetEnv,omitempty"`
	// NoEntrypoint leaves out the image's entrypoint: a container without a command runs its args, or the image's CMD.
	NoEntrypoint bool `json:"noEntrypoint,omitempty"`
	// Init runs the command under an init process, which forwards signals and reaps orphans.
	Init bool `json:"init,omitempty"`
	// StopSignal is a name such as SIGQUIT or QUIT, or a number.
	StopSignal string `json:"stopSignal,omitempty"`

	// WholeLog keeps the container's log from being rotated, for output that is data. Only the disk bounds it.
	WholeLog bool `json:"wholeLog,omitempty"`

	// ShmSize gives the container a /dev/shm of its own of so many bytes, unless something else is mounted there.
	ShmSize int64 `json:"shmSize,omitempty"`
	// Tmpfs are mount options by absolute path, such as "size=64m,mode=1777,exec" or ""; see [ParseTmpfs].
	Tmpfs map[string]string `json:"tmpfs,omitempty"`

	// Devices are device files of the machine. Any number of containers may have the same.
	Devices []Device `json:"devices,omitempty"`
	// CDIDevices are names of the Container Device Interface, such as nvidia.com/gpu=all.
	CDIDevices []string `json:"cdiDevices,omitempty"`
	// DeviceRules allow device numbers, such as "c 189:* rwm"; see [ParseDeviceRule].
	DeviceRules []string `json:"deviceRules,omitempty"`

	// Seccomp is the text of a seccomp profile in Docker's format, in place of the engine's.
	Seccomp string `json:"seccomp,omitempty"`
	// UnmaskPaths leaves nothing of /proc and /sys masked.
	UnmaskPaths bool `json:"unmaskPaths,omitempty"`
	// HostCgroups shares the machine's cgroup namespace.
	HostCgroups bool `json:"hostCgroups,omitempty"`

	Limits
}

// Device is a device file of the machine, or a directory of such.
type Device struct {
	Path        string `json:"path"`
	Target      string `json:"target,omitempty"`      // in the container; empty: Path
	Permissions string `json:"permissions,omitempty"` // letters of "rwm"; empty: all
}

func (p Process) validate(path *field.Path, pod *v1.PodSpec, c *v1.Container) field.ErrorList {
	f := &faults{path: path}
	p.validateUser(f, pod, c)
	p.validateTmpfs(f, c)
	p.validateDevices(f)
	p.Limits.validate(f)
	for _, name := range p.UnsetEnv {
		f.require(name != "" && !strings.ContainsAny(name, "=\x00"), "unsetEnv", name, "must be the name of a variable")
	}
	if p.StopSignal != "" {
		f.check("stopSignal", p.StopSignal, checkSignal(p.StopSignal))
	}
	if p.Seccomp != "" {
		var profile struct{ DefaultAction string }
		f.require(json.Unmarshal([]byte(p.Seccomp), &profile) == nil && profile.DefaultAction != "",
			"seccomp", field.OmitValueType{}, "must be a seccomp profile: a JSON object with a defaultAction")
	}
	return f.list
}

// validateUser keeps User from overriding the security context, which is what policies look at.
func (p Process) validateUser(f *faults, pod *v1.PodSpec, c *v1.Container) {
	if p.User != "" {
		own, all := securityOf(pod, c)
		f.check("user", p.User, checkUser(p.User))
		f.require(cmp.Or(own.RunAsUser, own.RunAsGroup, all.RunAsUser, all.RunAsGroup) == nil,
			"user", p.User, "cannot be combined with runAsUser or runAsGroup")
		f.require(mayRun(p.User, pod, c), "user", p.User, nonRootRule)
	}
	for _, group := range p.Groups {
		f.check("groups", group, checkAccount(group))
	}
	f.require(matches(`0?[0-7]{0,3}`, p.Umask), "umask", p.Umask, `must be in octal, such as "0022"`)
}

const nonRootRule = "must be a number other than 0 with runAsNonRoot"

// mayRun tells whether runAsNonRoot lets a user run in the container. A name could be root's.
func mayRun(user string, pod *v1.PodSpec, c *v1.Container) bool {
	own, all := securityOf(pod, c)
	return !*cmp.Or(own.RunAsNonRoot, all.RunAsNonRoot, new(false)) || matches(`0*[1-9][0-9]*(:.*)?`, user)
}

// securityOf returns the security contexts of a container and of its pod; neither is nil.
func securityOf(pod *v1.PodSpec, c *v1.Container) (*v1.SecurityContext, *v1.PodSecurityContext) {
	return cmp.Or(c.SecurityContext, &v1.SecurityContext{}), cmp.Or(pod.SecurityContext, &v1.PodSecurityContext{})
}

func (p Process) validateTmpfs(f *faults, c *v1.Container) {
	f.require(p.ShmSize >= 0, "shmSize", p.ShmSize, "must not be negative")
	for _, target := range sorted(p.Tmpfs) {
		_, err := ParseTmpfs(p.Tmpfs[target])
		f.check("tmpfs", target, err)
		f.require(isPath(target), "tmpfs", target, "must be a clean absolute path other than /")
		mounted := slices.ContainsFunc(c.VolumeMounts, func(m v1.VolumeMount) bool { return path.Clean(m.MountPath) == target })
		f.require(!mounted, "tmpfs", target, "a volume is mounted there too")
	}
}

func isPath(text string) bool {
	return path.IsAbs(text) && path.Clean(text) == text && text != "/" && !strings.Contains(text, "\x00")
}

func (p Process) validateDevices(f *faults) {
	for _, d := range p.Devices {
		target := cmp.Or(d.Target, d.Path)
		f.require(isPath(d.Path) && isPath(target), "devices", d.Path, "must have clean absolute paths")
		f.require(!strings.Contains(target, ":"), "devices", d.Path, "needs a target without a colon")
		f.require(isPermissions(d.Permissions), "devices", d.Permissions, "permissions must be letters of rwm")
	}
	for _, name := range p.CDIDevices {
		f.require(IsCDIName(name), "cdiDevices", name, "must be a CDI name, such as nvidia.com/gpu=all")
	}
	for _, rule := range p.DeviceRules {
		_, err := ParseDeviceRule(rule)
		f.check("deviceRules", rule, err)
	}
}

func (p Process) beyondBaseline() []string {
	set := map[string]bool{
		"rawSockets": p.RawSockets, "seccomp": p.Seccomp != "", "unmaskPaths": p.UnmaskPaths, "hostCgroups": p.HostCgroups,
		"devices": len(p.Devices) > 0, "cdiDevices": len(p.CDIDevices) > 0, "deviceRules": len(p.DeviceRules) > 0,
		"swap": p.Swap != 0, "oomScoreAdj": p.OOMScoreAdj != nil,
	}
	for name := range p.Ulimits {
		set["ulimits."+name] = matches(machineUlimits, name)
	}
	return chosen(set)
}
