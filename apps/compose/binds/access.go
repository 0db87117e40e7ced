package binds

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/utils/ptr"
)

// Paths returns all that the services of any profile name on a machine; true for those that one may write.
func Paths(project *types.Project) map[string]bool {
	all := map[string]bool{}
	for _, s := range project.AllServices() {
		for _, path := range slices.Concat(slices.Collect(maps.Values(pathsOf(project, s)))...) {
			if filepath.IsAbs(path) {
				all[path] = false
			}
		}
	}
	for _, s := range Sources(project, func(string) bool { return false }) {
		all[s.Path] = s.Written
	}
	return all
}

// Privileges returns what else they get of a machine, as "KEY: VALUE".
func Privileges(project *types.Project) (all []string) {
	add := func(key string, values ...string) {
		for _, value := range values {
			all = append(all, key+": "+value)
		}
	}
	for _, s := range project.AllServices() {
		build, deploy := ptr.Deref(s.Build, types.BuildConfig{}), ptr.Deref(s.Deploy, types.DeployConfig{})
		hooks := slices.ContainsFunc(slices.Concat(s.PostStart, s.PreStop), func(h types.ServiceHook) bool { return h.Privileged })
		for text, has := range map[string]bool{
			"privileged: true":                s.Privileged || hooks,
			"network_mode: host":              s.NetworkMode == "host",
			"pid: host":                       s.Pid == "host",
			"ipc: host":                       s.Ipc == "host",
			"uts: host":                       s.Uts == "host",
			"cgroup: host":                    s.Cgroup == "host",
			"runtime: " + s.Runtime:           s.Runtime != "",
			"gpus":                            len(s.Gpus)+len(ptr.Deref(deploy.Resources.Reservations, types.Resource{}).Devices) > 0,
			"build.network: " + build.Network: !slices.Contains([]string{"", "default", "none"}, build.Network),
			"build.ssh":                       len(build.SSH) > 0,
		} {
			if has {
				all = append(all, text)
			}
		}
		add("cap_add", s.CapAdd...)
		add("device_cgroup_rules", s.DeviceCgroupRules...)
		add("security_opt", s.SecurityOpt...)
		for _, device := range s.Devices {
			add("devices", device.Source)
		}
	}
	for _, network := range project.Networks {
		if network.Name == "host" || network.Driver == "host" {
			add("network_mode", "host")
		}
	}
	for _, volume := range project.Volumes {
		if device := volume.DriverOpts["device"]; device != "" && device != "tmpfs" && Bound(volume.DriverOpts) == "" {
			add("driver_opts.device", device)
		}
	}
	return slices.DeleteFunc(all, func(text string) bool { return strings.HasPrefix(text, "security_opt: no-new-privileges") })
}
