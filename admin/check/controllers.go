package check

import (
	"os"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Controllers tells which limits this machine does not enforce, as [runtime.UnenforcedBy] has found, and how to
// turn them on. Nothing of it is fatal: pods run without.
func Controllers(u runtime.Unenforced) []Finding { return controllers(u, "") }

// The What of the findings of [Controllers].
const (
	MemoryLimits = "memory limits"
	CPULimits    = "CPU limits"
)

// controllers reads the machine's files below root.
func controllers(u runtime.Unenforced, root string) (all []Finding) {
	if u.Memory {
		all = append(all, Finding{MemoryLimits, Warn,
			"not enforced, as the kernel runs without the memory cgroup: one pod can use up the machine's memory, " +
				"and memory usage is estimated",
			enable(root, "memory", "CONFIG_MEMCG")})
	}
	if swaps, _ := os.ReadFile(root + "/proc/swaps"); u.Swap && strings.Count(string(swaps), "\n") > 1 { // below its heading
		all = append(all, Finding{"swap limits", Warn, "not enforced, as the kernel does not account swap: " +
			"a pod at its memory limit swaps instead of being killed",
			"turn swap off, or " + bootWith(root, "swapaccount=1")})
	}
	switch {
	case u.CPUShares:
		all = append(all, Finding{CPULimits, Warn, "not enforced, and requests carry no weight, as the kernel runs without the cpu cgroup",
			enable(root, "cpu", "CONFIG_FAIR_GROUP_SCHED and CONFIG_CFS_BANDWIDTH")})
	case u.CPUQuota:
		all = append(all, Finding{CPULimits, Warn, "not enforced, as the kernel's cpu cgroup has no quotas", "boot a kernel with CONFIG_CFS_BANDWIDTH"})
	}
	if u.Processes {
		all = append(all, Finding{"process limits", Warn, "not enforced, as the kernel runs without the pids cgroup", enable(root, "pids", "CONFIG_CGROUP_PIDS")})
	}
	if len(all) == 0 {
		return []Finding{{What: "cgroup controllers", Level: OK, Found: "limits of memory, CPU and processes are enforced"}}
	}
	return all
}

// enable is the cure of a missing controller. A Raspberry Pi has cgroup_disable=memory from its device tree, where
// nobody can take it out; its kernel has cgroup_enable for that, which others do not know.
func enable(root, controller, option string) string {
	if controller == "memory" && piCmdline(root) != "" {
		return bootWith(root, "cgroup_enable=memory cgroup_memory=1")
	}
	cmdline, _ := os.ReadFile(root + "/proc/cmdline") // without it the general cure is given
	for _, word := range strings.Fields(string(cmdline)) {
		if list, ok := strings.CutPrefix(word, "cgroup_disable="); ok && slices.Contains(strings.Split(list, ","), controller) {
			return "take " + word + " out of the kernel's command line (GRUB_CMDLINE_LINUX in /etc/default/grub, then update-grub), and reboot" + onPi(controller)
		}
	}
	return "boot a kernel with " + option + "; in a container or LXC, let its host delegate the controller " + controller + onPi(controller)
}

func onPi(controller string) string {
	if controller != "memory" {
		return ""
	}
	return ". On a Raspberry Pi: add `cgroup_enable=memory cgroup_memory=1` to the one line of /boot/firmware/cmdline.txt"
}

func bootWith(root, words string) string {
	if file := piCmdline(root); file != "" {
		return "add `" + words + "` to the end of the one line of " + file + ", and reboot"
	}
	return "add `" + words + "` to the kernel's command line (GRUB_CMDLINE_LINUX in /etc/default/grub, then update-grub), and reboot"
}

// piCmdline is the file from which a Raspberry Pi's firmware takes the kernel's command line; empty: there is none.
// Where both exist, the second only says that it has moved.
func piCmdline(root string) string {
	for _, path := range []string{"/boot/firmware/cmdline.txt", "/boot/cmdline.txt"} {
		if _, err := os.Stat(root + path); err == nil {
			return path
		}
	}
	return ""
}
