package podman

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
	"github.com/rundigitalplatform/rookery/runtime"
)

// checkSysctls refuses a sysctl that would change the host: the kernel has one value of it for the machine, or the
// sandbox uses the host's namespace for it. The list is that of the OCI runtimes.
func checkSysctls(s runtime.SandboxSpec) error {
	ipc := []string{"msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced"}
	for _, name := range slices.Sorted(maps.Keys(s.Sysctls)) {
		own := false
		switch top, rest, _ := strings.Cut(name, "."); {
		case strings.ContainsAny(name, "/ ") || slices.Contains(strings.Split(name, "."), ""):
			return fmt.Errorf("%q is not the name of a sysctl, such as net.core.somaxconn", name)
		case top == "net":
			own = ownsNetwork(s)
		case top == "kernel" && slices.Contains(ipc, rest), strings.HasPrefix(name, "fs.mqueue."):
			own = !s.HostIPC
		case name == "kernel.domainname":
			own = !hostUTS(s)
		}
		if !own {
			return fmt.Errorf("the sysctl %s would change the whole machine: set it on each peer, in /etc/sysctl.d", name)
		}
	}
	return nil
}

func sysctlPath(name string) string { return "/proc/sys/" + strings.ReplaceAll(name, ".", "/") }

// writeSysctls sets what [checkSysctls] has passed, in the namespaces of the calling thread.
func writeSysctls(all map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := writeSysctl(name, all[name]); err != nil {
			return err
		}
	}
	return nil
}

func writeSysctl(name, value string) error {
	switch info, err := os.Stat(sysctlPath(name)); {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR), err == nil && info.IsDir():
		return fmt.Errorf("%w %s: a pod has no such setting; correct the name, or set it on the machine", runtime.ErrBadSysctl, name)
	case err == nil && info.Mode().Perm()&0o200 == 0:
		return fmt.Errorf("%w %s: a pod can only read it; set it on each peer, in /etc/sysctl.d", runtime.ErrBadSysctl, name)
	}
	file, err := os.OpenFile(sysctlPath(name), os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("set the sysctl %s: %w", name, err)
	}
	defer file.Close()
	if _, err := file.WriteString(value); err != nil { // each setting has errors of its own
		return fmt.Errorf("%w %s=%q: correct the value (%v)", runtime.ErrBadSysctl, name, value, errors.Unwrap(err))
	}
	return nil
}

// trySysctls sets what [checkSysctls] has passed, in namespaces that end with the call.
func trySysctls(all map[string]string) error {
	return thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS); err != nil {
			return fmt.Errorf("create namespaces: %w", err)
		}
		return writeSysctls(all)
	})
}

// pingGroups is in the default_sysctls of every distribution's containers.conf. The kernel's own value is noGroups.
const pingGroups, noGroups = "net.ipv4.ping_group_range", "1 0"

// keptSysctls are the names that [currentSysctls] has to read for a sandbox. Those of interfaces are left out: writing
// one for all of them again would change the pod's interface, which came later.
func keptSysctls(s runtime.SandboxSpec) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Sysctls)), func(name string) bool {
		return !strings.HasPrefix(name, "net.") || strings.Contains(name, ".conf.")
	})
}

// currentSysctls reads the values that a new container must leave as they are. Podman applies its default_sysctls for
// each container that joins a namespace by its path, over those of the pod and what an init container has set.
func currentSysctls(netns string, names []string) (map[string]string, error) {
	out := map[string]string{}
	err := thread.InNetwork(netns, func() error {
		for _, name := range append(slices.Clip(names), pingGroups) {
			text, err := os.ReadFile(sysctlPath(name))
			if err != nil {
				return fmt.Errorf("read the sysctl %s: %w", name, err)
			}
			value := strings.Join(strings.Fields(string(text)), " ")
			if value != "" && (value != noGroups || slices.Contains(names, name)) {
				out[name] = value
			}
		}
		return nil
	})
	return out, err
}
