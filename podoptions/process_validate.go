package podoptions

import (
	"cmp"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/component-helpers/node/util/sysctl"
	"k8s.io/utils/cpuset"
)

// faults collects what is wrong below one path.
type faults struct {
	path *field.Path
	list field.ErrorList
}

// check notes err, if there is one.
func (f *faults) check(name string, value any, err error) {
	if err != nil {
		f.list = append(f.list, field.Invalid(f.path.Child(name), value, err.Error()))
	}
}

// require notes the rule, unless it holds.
func (f *faults) require(holds bool, name string, value any, rule string) {
	if !holds {
		f.check(name, value, errors.New(rule))
	}
}

func (s Sandbox) validate(path *field.Path, pod *v1.PodSpec) field.ErrorList {
	f := faults{path: path}
	for _, name := range sorted(s.Sysctls) {
		f.check("sysctls", name, CheckSysctl(name, s.Sysctls[name], pod))
	}
	f.require(!s.HostUTS || s.Sysctls[domainName] == "", "sysctls", domainName, "cannot be set with hostUTS")
	return f.list
}

const domainName = "kernel.domainname"

// CheckSysctl says why a pod cannot have a sysctl in [Sandbox.Sysctls].
func CheckSysctl(name, value string, pod *v1.PodSpec) error {
	namespace, _, _ := sysctl.GetNamespace(name)
	switch {
	case !matches(`[a-z0-9_-]+(\.[a-zA-Z0-9_-]+)+`, name):
		return errors.New("must be the name of a sysctl, such as net.core.somaxconn")
	case !matches(`[[:print:]\t]+`, value):
		return errors.New("must have a value of one line")
	case namespace == sysctl.UnknownNamespace && name != domainName:
		return errors.New("the kernel has one value for the whole machine: set it on each peer, in /etc/sysctl.d")
	case namespace != sysctl.IPCNamespace && pod.HostNetwork:
		return errors.New("with the host's network it would change the machine: set it on each peer, in /etc/sysctl.d")
	case namespace == sysctl.IPCNamespace && pod.HostIPC:
		return errors.New("with the host's IPC it would change the machine: set it on each peer, in /etc/sysctl.d")
	case matches(`net\.ipv[46]\.(conf|neigh)\..*`, name) && !matches(`net\.\w+\.\w+\.(all|default|lo)\..*`, name):
		return errors.New(`the interface does not exist yet when sysctls are set: write "default" in place of its name`)
	}
	return nil
}

func (p Process) validate(path *field.Path, pod *v1.PodSpec, c *v1.Container) field.ErrorList {
	f := &faults{path: path}
	p.validateUser(f, pod, c)
	p.validateTmpfs(f, c)
	p.validateDevices(f)
	p.Limits.validate(f)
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
		own, all := cmp.Or(c.SecurityContext, &v1.SecurityContext{}), cmp.Or(pod.SecurityContext, &v1.PodSecurityContext{})
		nonRoot := cmp.Or(own.RunAsNonRoot, all.RunAsNonRoot)
		f.check("user", p.User, checkUser(p.User))
		f.require(cmp.Or(own.RunAsUser, own.RunAsGroup, all.RunAsUser, all.RunAsGroup) == nil,
			"user", p.User, "cannot be combined with runAsUser or runAsGroup")
		f.require(nonRoot == nil || !*nonRoot || matches(`0*[1-9][0-9]*(:.*)?`, p.User),
			"user", p.User, "must be a number other than 0 with runAsNonRoot")
	}
	for _, group := range p.Groups {
		f.check("groups", group, checkAccount(group))
	}
	f.require(matches(`0?[0-7]{0,3}`, p.Umask), "umask", p.Umask, `must be in octal, such as "0022"`)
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

// The ulimits that bound only a container's own processes, and those that take from the whole machine when raised.
const (
	ownUlimits     = `as|core|cpu|data|fsize|locks|nofile|nproc|rss|stack`
	machineUlimits = `memlock|msgqueue|nice|rtprio|rttime|sigpending`
)

func (l Limits) validate(f *faults) {
	for _, name := range sorted(l.Ulimits) {
		u := l.Ulimits[name]
		f.require(matches(ownUlimits+"|"+machineUlimits, name), "ulimits", name,
			"must be one of "+strings.ReplaceAll(ownUlimits+"|"+machineUlimits, "|", ", "))
		f.require(min(u.Soft, u.Hard) >= -1 && uint64(u.Soft) <= uint64(u.Hard), "ulimits", name,
			"the soft limit must not be above the hard one, and only -1, for unlimited, may be negative")
	}
	f.require(l.PidsLimit >= 0, "pidsLimit", l.PidsLimit, "must not be negative")
	f.require(l.Swap >= -1 && l.Swap < 1<<60, "swap", l.Swap, "must be a number of bytes, or -1 for unlimited")
	f.require(isCPUSet(l.CPUSet), "cpuset", l.CPUSet, `must list CPUs, such as "0-2,5"`)
	if adj := l.OOMScoreAdj; adj != nil {
		f.require(-1000 <= *adj && *adj <= 1000, "oomScoreAdj", *adj, "must be between -1000 and 1000")
	}
}

func isCPUSet(text string) bool {
	if len(text) > 1024 || !matches(`([0-9]{1,4}([,-][0-9]{1,4})*)?`, text) { // Parse would make a set of any size
		return false
	}
	_, err := cpuset.Parse(text)
	return err == nil
}

func (s Sandbox) beyondBaseline() []string {
	return chosen(map[string]bool{"sysctls": len(s.Sysctls) > 0, "hostUTS": s.HostUTS})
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

// chosen are the sorted keys whose value is true.
func chosen(set map[string]bool) []string {
	return slices.DeleteFunc(sorted(set), func(name string) bool { return !set[name] })
}
