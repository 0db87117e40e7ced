package spec

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

// sharedLabel is that of files which any container may use, in the policies of Fedora and of Debian. It has no
// categories: a container still reaches only what is mounted into it.
const sharedLabel = "system_u:object_r:container_file_t:s0"

// fileLabel is sharedLabel if the loaded policy knows it, else empty. The kernel refuses to be asked about a
// context that is not valid.
func fileLabel() string {
	ask, err := os.OpenFile("/sys/fs/selinux/context", os.O_RDWR, 0)
	if err != nil {
		return ""
	}
	defer ask.Close()
	if _, err := ask.WriteString(sharedLabel); err != nil {
		return ""
	}
	return sharedLabel
}

// SandboxLabel are the parts of the SELinux label of a pod's sandbox, which its containers inherit; nil: the
// engine chooses.
//
// Left to itself the engine draws a level for each pod, and files get the level of the process that makes them. So
// pods with claims have the level of their namespace: they can read what other pods write to the same claim. A pod
// with options that name no level gets one here, so that its containers have the same.
func SandboxLabel(pod *v1.Pod, host Host) []string {
	if !host.SELinux {
		return nil
	}
	var o v1.SELinuxOptions
	if sc := pod.Spec.SecurityContext; sc != nil && sc.SELinuxOptions != nil {
		o = *sc.SELinuxOptions
	}
	borrowed := slices.IndexFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return claimref.Borrowed(&v) != "" })
	switch {
	case o.Level != "", pod.Spec.HostPID, pod.Spec.HostIPC: // with the host's namespaces the engine does not confine it
	case borrowed >= 0:
		lender, _ := claimref.Of(pod, &pod.Spec.Volumes[borrowed])
		o.Level = level("namespace " + lender)
	case slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil }):
		o.Level = level("namespace " + pod.Namespace)
	case labelled(&o) || slices.ContainsFunc(Containers(pod), func(c *v1.Container) bool {
		return c.SecurityContext != nil && labelled(c.SecurityContext.SELinuxOptions)
	}):
		o.Level = level("pod " + string(pod.UID))
	}
	return seLinux(&o)
}

// level is a pair of the 1024 categories, the same for a name on every peer.
func level(name string) string {
	const categories = 1024
	sum := sha256.Sum256([]byte(name))
	one := binary.BigEndian.Uint32(sum[:]) % categories
	other := (one + 1 + binary.BigEndian.Uint32(sum[4:])%(categories-1)) % categories
	return fmt.Sprintf("s0:c%d,c%d", min(one, other), max(one, other))
}
