package spec

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	v1 "k8s.io/api/core/v1"
	utilsysctl "k8s.io/component-helpers/node/util/sysctl"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Host is what this machine can do for the security of pods.
type Host struct {
	AppArmor, SELinux bool
	// FileLabel is the SELinux label of what is made for containers; empty: there is none.
	FileLabel string
	// Sysctls that a pod may set beside the safe ones; a name may end in "*". They must be
	// namespaced, or a pod would set them for the whole machine.
	Sysctls []string
	// PodCIDRs are this machine's parts of the pod network: pods have an address of each.
	PodCIDRs []netip.Prefix
	// Unenforced are the limits that its kernel lacks.
	Unenforced runtime.Unenforced
}

// ThisHost looks at the machine. sysctls are as in Host.
func ThisHost(sysctls []string) Host {
	enabled, err := os.ReadFile("/sys/module/apparmor/parameters/enabled")
	_, noSELinux := os.Stat("/sys/fs/selinux/enforce")
	return Host{
		AppArmor:  err == nil && strings.HasPrefix(string(enabled), "Y"),
		SELinux:   noSELinux == nil,
		FileLabel: fileLabel(),
		Sysctls:   sysctls,
	}
}

// ValidSysctls says which of the names cannot be allowed, and why.
func ValidSysctls(names []string) error {
	for _, name := range names {
		if ns, _, _ := utilsysctl.GetNamespace(name); ns == utilsysctl.UnknownNamespace {
			return fmt.Errorf("the sysctl %q is not known to be namespaced: it would be set for the whole machine", name)
		}
	}
	return nil
}

// Rejected says why this machine does not admit the pod, in kubelet's words; the reason
// is empty if it does. Such a pod has failed, and its controller may try another peer.
func Rejected(pod *v1.Pod, host Host) (reason, message string) {
	if sc := pod.Spec.SecurityContext; sc != nil {
		for _, s := range sc.Sysctls {
			if err := sysctlAllowed(pod, utilsysctl.NormalizeName(s.Name), host.Sysctls); err != nil {
				return "SysctlForbidden", "forbidden sysctl: " + err.Error()
			}
		}
	}
	for _, c := range Containers(pod) {
		if p := appArmor(pod, c); p != nil && p.Type != v1.AppArmorProfileTypeUnconfined && !host.AppArmor {
			return "AppArmor", "Cannot enforce AppArmor: AppArmor is not enabled on the host"
		}
	}
	return "", ""
}

func sysctlAllowed(pod *v1.Pod, name string, more []string) error {
	for _, allowed := range append(podoptions.SafeSysctls(), more...) {
		ns, pattern, prefixed := utilsysctl.GetNamespace(allowed)
		if name != pattern && !(prefixed && strings.HasPrefix(name, pattern)) {
			continue
		}
		if ns == utilsysctl.IPCNamespace && pod.Spec.HostIPC || ns == utilsysctl.NetNamespace && pod.Spec.HostNetwork {
			return fmt.Errorf("%q not allowed with host %s enabled", name, ns)
		}
		return nil
	}
	return fmt.Errorf("%q not allowlisted", name)
}
