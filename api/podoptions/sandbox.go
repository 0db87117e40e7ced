package podoptions

import (
	"errors"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/component-helpers/node/util/sysctl"
)

// Sandbox are options for the namespaces that a pod's containers share.
type Sandbox struct {
	// Sysctls may be any that the kernel keeps for each namespace. They override those of the security context.
	Sysctls map[string]string `json:"sysctls,omitempty"`
	// HostUTS gives the pod the machine's host name.
	HostUTS bool `json:"hostUTS,omitempty"`
	// NetworkOf makes the pod a guest: it joins the network namespace of a pod with these labels, on its peer and in its
	// namespace, and has that one's addresses, host name and resolver.
	NetworkOf map[string]string `json:"networkOf,omitempty"`
	// LANs are the pod's own interfaces on networks of its machine, beside that of the pod network.
	LANs []LAN `json:"lans,omitempty"`
}

func (s Sandbox) validate(path *field.Path, pod *v1.PodSpec) field.ErrorList {
	f := faults{path: path, list: append(s.validateGuest(path, pod), s.validateLANs(path, pod)...)}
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
		return errors.New("a pod has no such setting of its own: correct the name, or set it on each peer, in /etc/sysctl.d")
	case namespace != sysctl.IPCNamespace && pod.HostNetwork:
		return errors.New("with the host's network it would change the machine: set it on each peer, in /etc/sysctl.d")
	case namespace == sysctl.IPCNamespace && pod.HostIPC:
		return errors.New("with the host's IPC it would change the machine: set it on each peer, in /etc/sysctl.d")
	case matches(`net\.ipv[46]\.(conf|neigh)\..*`, name) && !matches(`net\.\w+\.\w+\.(all|default|lo)\..*`, name):
		return errors.New(`the interface does not exist yet when sysctls are set: write "default" in place of its name`)
	}
	return nil
}

// SafeSysctls are those that have no effect on any other pod, as in kubelet; the kernels that Podman runs on have a
// namespace for each. Any pod may have them in its security context, and needs no [Sandbox.Sysctls] for them.
func SafeSysctls() []string {
	return []string{
		"kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.tcp_syncookies", "net.ipv4.ping_group_range",
		"net.ipv4.ip_unprivileged_port_start", "net.ipv4.ip_local_reserved_ports", "net.ipv4.tcp_keepalive_time",
		"net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_keepalive_intvl", "net.ipv4.tcp_keepalive_probes", "net.ipv4.tcp_rmem",
		"net.ipv4.tcp_wmem", "net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat",
	}
}

func (s Sandbox) beyondBaseline() []string {
	return chosen(map[string]bool{"sysctls": len(s.Sysctls) > 0, "hostUTS": s.HostUTS, "lans": len(s.LANs) > 0})
}
