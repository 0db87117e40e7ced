package dockerapi

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	docker "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// hostConfig returns Docker's HostConfig for the container. PortBindings is left empty for the caller to fill in.
func (c *instance) hostConfig(mounts []mountPoint) hostConfig {
	options := c.options()
	own := options.Container(c.Spec.Name)
	h := hostConfig{
		Binds: bindsOf(mounts), NetworkMode: c.networkMode, PortBindings: network.PortMap{}, RestartPolicy: c.restartPolicy(own.Restart),
		AutoRemove: c.Template.Annotations[podoptions.AutoRemoveAnnotation] == "true", Init: own.Init, Tmpfs: own.Tmpfs,
	}
	h.LogConfig.Type = logDriver
	h.setResolver(options.Resolver)
	h.setPrivileges(c.Spec.SecurityContext, c.Template.Spec.SecurityContext, own.Process)
	h.setNamespaces(&c.Template.Spec, options.Sandbox, own.Process)
	h.setLimits(c.Spec.Resources, own.Limits)
	for _, d := range own.Devices {
		h.Devices = append(h.Devices, docker.DeviceMapping{
			PathOnHost: d.Path, PathInContainer: cmp.Or(d.Target, d.Path), CgroupPermissions: cmp.Or(d.Permissions, "rwm"),
		})
	}
	h.DeviceCgroupRules = own.DeviceRules
	return h
}

// bindsOf returns mounts as SOURCE:DESTINATION:MODE. It returns nil if the list would be incomplete.
func bindsOf(mounts []mountPoint) (all []string) {
	for _, m := range mounts {
		switch source := cmp.Or(m.Name, m.Source); {
		case m.Type == container.Tmpfs:
		case source == "":
			return nil
		default:
			all = append(all, source+":"+m.Destination+":"+m.Mode)
		}
	}
	return all
}

func (c *instance) restartPolicy(own *podoptions.Restart) docker.RestartPolicy {
	switch {
	case c.Template.Spec.RestartPolicy == v1.RestartPolicyNever:
		return docker.RestartPolicy{Name: docker.RestartPolicyDisabled}
	case c.Template.Spec.RestartPolicy == v1.RestartPolicyOnFailure:
		return docker.RestartPolicy{Name: docker.RestartPolicyOnFailure}
	case own != nil:
		return docker.RestartPolicy{Name: docker.RestartPolicyMode(own.Policy), MaximumRetryCount: own.MaxAttempts}
	}
	return docker.RestartPolicy{Name: docker.RestartPolicyAlways}
}

func (h *hostConfig) setResolver(r podoptions.Resolver) {
	if r.DNS != nil {
		// An upstream can also be a service's name, for which Docker's clients have no type.
		h.DNS = slices.DeleteFunc(slices.Clone(r.DNS.Upstreams), func(server string) bool {
			_, err := netip.ParseAddr(server)
			return err != nil
		})
	}
	for _, name := range slices.Sorted(maps.Keys(r.Hosts)) {
		for _, address := range r.Hosts[name] {
			h.ExtraHosts = append(h.ExtraHosts, name+":"+address)
		}
	}
}

func (h *hostConfig) setPrivileges(own *v1.SecurityContext, ofPod *v1.PodSecurityContext, process podoptions.Process) {
	own, ofPod = cmp.Or(own, &v1.SecurityContext{}), cmp.Or(ofPod, &v1.PodSecurityContext{})
	h.Privileged, h.ReadonlyRootfs = ptr.Deref(own.Privileged, false), ptr.Deref(own.ReadOnlyRootFilesystem, false)
	if own.Capabilities != nil {
		h.CapAdd, h.CapDrop = capabilityNames(own.Capabilities.Add), capabilityNames(own.Capabilities.Drop)
	}
	h.GroupAdd = slices.Clone(process.Groups)
	for _, group := range ofPod.SupplementalGroups {
		h.GroupAdd = append(h.GroupAdd, strconv.FormatInt(group, 10))
	}
	h.SecurityOpt = securityOptions(own, ofPod, process)
}

func capabilityNames(all []v1.Capability) (names []string) {
	for _, name := range all {
		if name != "ALL" {
			name = "CAP_" + v1.Capability(strings.TrimPrefix(string(name), "CAP_"))
		}
		names = append(names, string(name))
	}
	return names
}

func securityOptions(own *v1.SecurityContext, ofPod *v1.PodSecurityContext, process podoptions.Process) (all []string) {
	add := func(name, value string) {
		if value != "" {
			all = append(all, name+value)
		}
	}
	if !ptr.Deref(own.AllowPrivilegeEscalation, true) {
		add("no-new-privileges=", "true")
	}
	add("seccomp=", process.Seccomp)
	if profile := cmp.Or(own.SeccompProfile, ofPod.SeccompProfile); profile != nil {
		add("seccomp=", profileName(profile.Type == v1.SeccompProfileTypeUnconfined, profile.LocalhostProfile))
	}
	if profile := cmp.Or(own.AppArmorProfile, ofPod.AppArmorProfile); profile != nil {
		add("apparmor=", profileName(profile.Type == v1.AppArmorProfileTypeUnconfined, profile.LocalhostProfile))
	}
	if label := cmp.Or(own.SELinuxOptions, ofPod.SELinuxOptions); label != nil && label.Type == "spc_t" { // it is not confined
		add("label=", "disable")
	} else if label != nil {
		add("label=user:", label.User)
		add("label=role:", label.Role)
		add("label=type:", label.Type)
		add("label=level:", label.Level)
	}
	if process.UnmaskPaths || ptr.Deref(own.ProcMount, "") == v1.UnmaskedProcMount {
		add("systempaths=", "unconfined")
	}
	return all
}

// profileName returns Docker's name for a seccomp or AppArmor profile, or "" for the runtime's default profile.
func profileName(unconfined bool, local *string) string {
	if unconfined {
		return "unconfined"
	}
	return ptr.Deref(local, "")
}

func (h *hostConfig) setNamespaces(pod *v1.PodSpec, sandbox podoptions.Sandbox, process podoptions.Process) {
	host := func(shared bool) string {
		if shared {
			return "host"
		}
		return ""
	}
	h.PidMode, h.IpcMode = host(pod.HostPID), host(pod.HostIPC)
	h.UTSMode, h.CgroupnsMode = host(sandbox.HostUTS || pod.HostNetwork), host(process.HostCgroups)
	h.ShmSize = process.ShmSize
	h.Sysctls = map[string]string{}
	maps.Copy(h.Sysctls, sandbox.Sysctls)
	for _, sysctl := range cmp.Or(pod.SecurityContext, &v1.PodSecurityContext{}).Sysctls {
		h.Sysctls[sysctl.Name] = sysctl.Value
	}
}

func (h *hostConfig) setLimits(r v1.ResourceRequirements, own podoptions.Limits) {
	h.Memory, h.MemoryReservation = r.Limits.Memory().Value(), r.Requests.Memory().Value()
	h.NanoCPUs = r.Limits.Cpu().ScaledValue(resource.Nano)
	if h.MemorySwap = own.Swap; own.Swap >= 0 { // Docker counts memory and swap together
		h.MemorySwap += h.Memory
	}
	h.CpusetCpus, h.PidsLimit, h.OomScoreAdj = own.CPUSet, own.PidsLimit, own.OOMScoreAdj
	for _, name := range slices.Sorted(maps.Keys(own.Ulimits)) {
		h.Ulimits = append(h.Ulimits, docker.Ulimit{Name: name, Soft: own.Ulimits[name].Soft, Hard: own.Ulimits[name].Hard})
	}
}
