package translate

import (
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// setNamespaces keeps pid, ipc, uts, cgroup and userns_mode. makePods has put services that share one into one pod.
func (t *translation) setNamespaces(s *service) {
	p, spec := s.pod, &s.pod.template.Spec
	if t.hostNamespace(s, "pid", func(s *service) string { return s.Pid }, "private") {
		spec.HostPID, spec.ShareProcessNamespace = true, nil
	}
	if _, shares := t.sharedWith(s.Pid); shares && !spec.HostPID {
		spec.ShareProcessNamespace = new(true)
	}
	if t.hostNamespace(s, "ipc", func(s *service) string { return s.Ipc }, "private", "shareable", "none") {
		spec.HostIPC = true
	}
	if t.hostNamespace(s, "uts", func(s *service) string { return s.Uts }, "private") {
		p.options.HostUTS = true
	}
	if s.Ipc == "none" {
		t.warn(s.key("ipc"), "none counts as private: the container has a /dev/shm")
	}
	s.options.HostCgroups = s.Cgroup == "host"
	if s.UserNSMode != "" && s.UserNSMode != "host" {
		t.refuse(s.key("userns_mode"), "%q is Podman's, and the container would have the machine's users in its place: "+
			"remove it, and set user", s.UserNSMode)
	}
}

// hostNamespace tells whether the service asks for the machine's namespace by a key, and refuses unknown values.
func (t *translation) hostNamespace(s *service, key string, mode func(*service) string, others ...string) bool {
	if _, shares := t.sharedWith(mode(s)); shares && key != "uts" || mode(s) == "" || slices.Contains(others, mode(s)) {
		return false
	}
	if mode(s) != "host" {
		t.refuse(s.key(key), "%q is not a mode%s", mode(s), suggestion(mode(s), append(others, "host")))
		return false
	}
	t.beyondBaseline(s.key(key))
	for _, other := range s.pod.services {
		if _, shares := t.sharedWith(mode(other)); mode(other) != "host" && !shares {
			t.warn(s.key(key), "%s gets this namespace of the machine too, because the two run in one pod", other.Name)
		}
	}
	return true
}

// setSysctls gives the pod those of all its services. The safe ones go into its security context, so that a confined
// namespace takes them.
func (t *translation) setSysctls(p *pod) {
	spec := &p.template.Spec
	shared := &v1.PodSpec{HostNetwork: p.services[0].NetworkMode == "host", HostIPC: spec.HostIPC}
	values, setBy := map[string]string{}, map[string]string{}
	if !shared.HostNetwork && p.owner == nil { // Docker's: any user may listen on any port, and ping
		values["net.ipv4.ip_unprivileged_port_start"], values["net.ipv4.ping_group_range"] = "0", "0 2147483647"
	}
	for _, s := range p.services {
		for _, written := range slices.Sorted(maps.Keys(s.Sysctls)) {
			name, value := strings.ReplaceAll(strings.TrimSpace(written), "/", "."), strings.TrimSpace(s.Sysctls[written])
			if err := podoptions.CheckSysctl(name, value, shared); err != nil {
				t.refuse(s.key("sysctls"), "%q: %v", name, err)
				continue
			}
			if setBy[name] != "" && values[name] != value {
				t.refuse(s.key("sysctls"), "%s sets %s to %q in the same pod: give both one value", setBy[name], name, values[name])
			}
			if !slices.Contains(podoptions.SafeSysctls(), name) {
				t.beyondBaseline(s.key("sysctls"))
			}
			values[name], setBy[name] = value, s.Name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if slices.Contains(podoptions.SafeSysctls(), name) {
			spec.SecurityContext.Sysctls = append(spec.SecurityContext.Sysctls, v1.Sysctl{Name: name, Value: values[name]})
			delete(values, name)
		}
	}
	if len(values) > 0 {
		p.options.Sysctls = values
	}
}
